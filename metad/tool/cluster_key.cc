// SPDX-License-Identifier: Apache-2.0
#include "metad/tool/cluster_key.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <set>

#include "common/admin/asker.h"
#include "common/base/words.h"
#include "common/env/await.h"
#include "common/rpc/nng_transport.h"
#include "metad/leader/porter.h"

namespace lumeofs::metad::tool {
namespace {

using ChunkdsByAddress = std::map<std::string, auth::ChunkdKey>;

Status unfit_key(const std::string& why) {
    return Status(Errc::config,
                  why +
                      ". Nothing has changed.\nBackups contain no key: install the copy that was "
                      "saved after the last rotation. If there is none, restore with --new-key, "
                      "which replaces the key of every host (BACKUP.md)");
}

Status check_same_cluster(const std::string& file, const auth::Tokens& tokens, const Image& image) {
    const ClusterRow own = image.state->cluster();
    if (tokens.front().cluster_id_high == own.cluster_id_high &&
        tokens.front().cluster_id_low == own.cluster_id_low)
        return {};
    return Status(Errc::config,
                  file +
                      " belongs to another cluster than the backup. Backups contain no key: "
                      "install the original cluster.key, or move this one away and see --new-key "
                      "in BACKUP.md");
}

void raise_generations(const auth::Tokens& tokens, LaterKeys* keys) {
    const auto [oldest, newest] = std::ranges::minmax(tokens, {}, &auth::Token::generation);
    keys->raise(record::KeyStage::newest, newest.generation);
    keys->raise(record::KeyStage::current, tokens.front().generation);
    keys->raise(record::KeyStage::oldest, oldest.generation);
}

Credentials all_credentials(const Image& image, const LaterKeys& keys) {
    Credentials all = image.state->credentials();
    for (const auto& [id, key] : keys.rows) all.insert_or_assign(id, key);
    return all;
}

ChunkdsByAddress chunkds_with_keys(const Image& image, const LaterKeys& keys) {
    ChunkdsByAddress found;
    for (const auto& [id, key] : all_credentials(image, keys)) {
        const NodeId node{key.node};
        const auto row = node && key.revoked_ns == 0 ? image.state->node(node) : std::nullopt;
        if (row && !image.state->is_removed(node)) found[row->address] = {node, id};
    }
    return found;
}

// With tickets of this generation; 0: in clear. The answers are in the order of `chunkds`.
std::vector<ApiAnswer> ask_chunkds(const ChunkdsByAddress& chunkds,
                                   const auth::Tokens& tokens,
                                   uint16_t generation) {
    RealLoop loop;
    NngTransport transport(loop);
    if (generation != 0) {
        const auto ring = std::make_shared<auth::ClusterKeys>(tokens);
        ring->own_ticket = [&chunkds, generation, issuer = ring.get()](
                               const std::string& address,
                               const Hello& own) -> std::optional<auth::Pass> {
            const auto found = chunkds.find(address);
            if (found == chunkds.end()) return std::nullopt;
            return issuer->ticket_for({found->second.node, found->second.credential, generation},
                                      own);
        };
        transport.use_keys(ring);
    }
    std::vector<std::string> addresses;
    for (const auto& [address, chunkd] : chunkds) addresses.push_back(address);
    std::optional<Asker> asker(std::in_place, loop, transport);
    auto answers = await<std::vector<ApiAnswer>>(loop, [&](const auto& done) {
        asker->ask_all(addresses, {"GET", "/status"}, kRpcTimeout, done);
    });
    loop.run_and_wait([&asker] { asker.reset(); });
    loop.stop();
    return answers;
}

struct ChunkdVerdicts {
    size_t accepting = 0;
    std::vector<std::string> refusing;  // their names
    uint16_t generation = 0;            // the newest that an accepting one has
};

ChunkdVerdicts collect_verdicts(ChunkdsByAddress chunkds, const auth::Tokens& tokens) {
    std::set<uint16_t, std::greater<>> generations;
    for (const auth::Token& token : tokens) generations.insert(token.generation);
    if (tokens.empty()) generations.insert(0);
    ChunkdVerdicts verdicts;
    for (const uint16_t generation : generations) {
        if (chunkds.empty()) break;
        const std::vector<ApiAnswer> answers = ask_chunkds(chunkds, tokens, generation);
        auto answer = answers.begin();
        for (const auto& [address, chunkd] : std::exchange(chunkds, {})) {
            if (answer->status == 403) chunkds[address] = chunkd;
            if (answer->is_ok()) {
                // Until a generation is retired, a chunkd accepts it but logs in with the next.
                const auto own = static_cast<uint16_t>(answer->json["key_generation"].number());
                verdicts.generation = std::max({verdicts.generation, generation, own});
                ++verdicts.accepting;
            }
            ++answer;
        }
    }
    for (const auto& [address, chunkd] : chunkds)
        verdicts.refusing.push_back(chunkd_name(chunkd.node));
    return verdicts;
}

}  // namespace

Result<auth::Tokens> check_key_file(const std::string& file, const Image& image, LaterKeys* keys) {
    const uint16_t needed = keys->generation(record::KeyStage::current);
    const auto tokens = auth::read_key_file(file, {Role::metad});
    if (!tokens) {
        return unfit_key(fmt::format(
            "{}{}",
            tokens.status().text(),
            needed == 0 ? "" : fmt::format(". The restore needs its generation {}", needed)));
    }
    LFS_TRY(check_same_cluster(file, *tokens, image));
    if (const Status fits = check_has_generation(auth::ClusterKeys(*tokens), needed); !fits.is_ok())
        return unfit_key(fmt::format("{} {}", file, fits.text()));
    raise_generations(*tokens, keys);
    return *tokens;
}

Result<std::string> confirm_with_chunkds(const std::string& file,
                                         const auth::Tokens& tokens,
                                         const Image& image,
                                         LaterKeys* keys) {
    const ChunkdsByAddress chunkds = chunkds_with_keys(image, *keys);
    if (chunkds.empty()) return std::string();
    const ChunkdVerdicts verdicts = collect_verdicts(chunkds, tokens);
    const std::string refusing = fmt::format("{}", fmt::join(verdicts.refusing, ", "));
    // An address may have passed to a new chunkd since the backup, so a minority is only reported.
    const bool is_refused = !refusing.empty() && verdicts.refusing.size() >= verdicts.accepting;
    if (tokens.empty()) {
        if (!is_refused) return std::string();
        return Status(Errc::config,
                      fmt::format("the configuration disables authentication, but a key is "
                                  "required by {}: correct \"auth\". Nothing has changed",
                                  refusing));
    }
    const auth::ClusterKeys ring(tokens);
    if (is_refused) {
        return unfit_key(fmt::format(
            "generation {} in {} is refused by {}: the key was rotated after the last backup, or "
            "that generation has another secret. If those servers got their keys after the backup, "
            "stop them during the restore",
            ring.current().generation,
            file,
            refusing));
    }
    if (const Status fits = check_has_generation(ring, verdicts.generation); !fits.is_ok())
        return unfit_key(fmt::format("{} {}", file, fits.text()));
    keys->raise(record::KeyStage::current, verdicts.generation);
    if (verdicts.accepting == 0) {
        return fmt::format(
            "no chunk server responded, so {} is not confirmed: `lumeofs status` reports any whose "
            "key is refused\n",
            file);
    }
    return fmt::format("{} is accepted by {} of {}{}\n",
                       file,
                       verdicts.accepting,
                       count_text(chunkds.size(), "chunk server"),
                       refusing.empty() ? "" : ", and refused by " + refusing);
}

Result<auth::Token> plan_new_key(FileSystem& fs,
                                 const std::vector<std::string>& files,
                                 const Image& image,
                                 LaterKeys* keys) {
    for (const std::string& file : files) {
        if (access(parent_dir(file).c_str(), W_OK) != 0)
            return Status(Errc::config, "--new-key needs write access to " + parent_dir(file));
        LFS_ASSIGN(const bool is_there, fs.exists(file));
        if (!is_there) continue;
        const auto tokens = auth::read_key_file(file, {Role::metad});
        if (!tokens) return tokens.status().with_context("repair this file, or move it away");
        LFS_TRY(check_same_cluster(file, *tokens, image));
        raise_generations(*tokens, keys);
    }
    const uint16_t newest = std::max(keys->generation(record::KeyStage::newest),
                                     keys->generation(record::KeyStage::current));
    if (newest == UINT16_MAX) return Status(Errc::conflict, "all key generations are used up");
    auth::Token key = auth::new_cluster_key();
    key.cluster_id_high = image.state->cluster().cluster_id_high;
    key.cluster_id_low = image.state->cluster().cluster_id_low;
    key.generation = static_cast<uint16_t>(newest + 1);
    raise_generations({key}, keys);
    const Nanos now = wall_time();
    for (auto& [id, row] : all_credentials(image, *keys)) {
        if (row.revoked_ns != 0 || (Role{row.role} != Role::chunkd && Role{row.role} != Role::join))
            continue;
        row.revoked_ns = now;
        row.revoked_by = "backup restore --new-key";
        keys->rows.insert_or_assign(id, row);
    }
    return key;
}

Result<std::string> install_key(FileSystem& fs, const std::string& file, const auth::Token& key) {
    std::string aside;
    if (const auto previous = auth::read_key_file(file, {Role::metad})) {
        for (int number = 1;; ++number) {
            aside = file + ".before-restore" + (number == 1 ? "" : fmt::format("-{}", number));
            LFS_ASSIGN(const bool is_taken, fs.exists(aside));
            if (!is_taken) break;
        }
        LFS_TRY(auth::write_key_file(aside, *previous));
    }
    LFS_TRY(auth::write_key_file(file, {key}));
    return aside;
}

}  // namespace lumeofs::metad::tool
