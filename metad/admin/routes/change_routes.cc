// SPDX-License-Identifier: Apache-2.0
// GET /changes, and the setting of the change log (docs/CHANGES.md). Reading recalls nothing.
#include <dirent.h>

#include "common/base/quantities.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/change_authors.h"
#include "metad/admin/routes/tree_scan.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kUsualChangeLogBytes = uint64_t{1} << 30;
constexpr uint64_t kChangeLogBytesMin = uint64_t{1} << 20;
constexpr Nanos kChangeRetentionMax = 36'500 * kDay;
constexpr size_t kLinkedRecordsPerStep = 16;
constexpr size_t kChangePathBytesPerAnswer = 128 * 1024;

ApiAnswer change_log_is_off() {
    return api_error(409, "conflict", "the change log is off", "lumeofs changes keep 7d");
}

std::string change_cursor_text(const ChangeCursor& cursor) {
    return cursor_text({cursor.generation, cursor.number});
}

Status check_change_kind(const Json& name) {
    const auto is_named = [&name](wire::ChangeKind kind) {
        return name.text() == wire::EnumNameChangeKind(kind);
    };
    if (name.is_null() || std::ranges::any_of(wire::EnumValuesChangeKind(), is_named)) return {};
    return Status(Errc::inval, "change must be a kind of change, such as removed");
}

Result<ChangeQuery> change_query_in(Leader& leader, const ApiRequest& request) {
    const Json& given = request.arguments;
    ChangeQuery query{request.root};
    if (!given["path"].is_null()) {
        LFS_ASSIGN(const auto names, names_in(request, "path"));
        if (!names.empty()) query.path = path_text(names);
    }
    if (!given["after"].is_null()) {
        const auto numbers = cursor_in(request);
        if (!numbers || numbers->size() != 2 || numbers->front() > UINT32_MAX)
            return Status(Errc::inval,
                          "after must be a cursor of the change log, not '" +
                              given["after"].text().substr(0, kMaxNameBytes) + "'");
        query.after = ChangeCursor{static_cast<uint32_t>(numbers->front()), numbers->back()};
    }
    if (!given["since"].is_null()) {
        const std::string text = given["since"].text();
        const bool is_date = looks_like_date(text);
        LFS_ASSIGN(const Nanos time, is_date ? parse_date(text) : parse_duration(text));
        query.since = std::max<Nanos>(is_date ? time : leader.cluster_time() - time, 1);
    }
    if (!given["uid"].is_null()) {
        LFS_ASSIGN(const uint64_t uid, request.number("uid", 0, 0, UINT32_MAX));
        query.uid = static_cast<uint32_t>(uid);
    }
    LFS_TRY(check_change_kind(given["change"]));
    LFS_ASSIGN(query.limit, request.limit());
    query.backwards = given["newest"].flag();
    return query;
}

Json changed_path_json(const std::string& path) { return path.empty() ? "/" : path; }

Json changed_type_json(uint32_t type) {
    return type == DT_DIR   ? "directory"
           : type == DT_REG ? "file"
           : type == DT_LNK ? "symlink"
                            : "special";
}

// One request. It reads until it has records or has run out of time, and may then wait for some.
struct ChangeListing : std::enable_shared_from_this<ChangeListing> {
    ChangeListing(Leader& leader_in, const ApiRequest& request, ChangeQuery first, ApiDone answer)
        : leader(leader_in),
          managed(leader_in, request),
          query(std::move(first)),
          done(std::move(answer)),
          only_kind(request.arguments["change"].text()),
          wants_links(request.arguments["links"].flag()),
          deadline(leader_in.loop.now() +
                   (request.arguments["wait"].flag() ? ChangeWaits::kWaitMax : 0)) {}

    // A gap may hide changes of any kind.
    bool is_wanted(wire::ChangeKind kind) const {
        return only_kind.empty() || kind == wire::ChangeKind::gap ||
               only_kind == wire::EnumNameChangeKind(kind);
    }

    Json record_json(const ChangeRow& row, uint32_t generation, size_t* path_bytes) const {
        const auto path = [path_bytes](const std::optional<ChangePlace>& place) {
            *path_bytes += place ? place->path.size() : 0;
            return place ? changed_path_json(place->path) : Json();
        };
        Json item = {{"cursor", change_cursor_text({generation, row.number})},
                     {"time", date_text(row.time)},
                     {"change", wire::EnumNameChangeKind(row.kind)},
                     {"path", path(row.place)},
                     {"old_path", path(row.old_place)},
                     {"inode", row.ino ? Json(row.ino.value) : Json()},
                     {"type", row.ino ? changed_type_json(row.type) : Json()},
                     {"replaced_inode", row.replaced ? Json(row.replaced.value) : Json()},
                     {"exchanged", row.is_exchange}};
        item.merge(author_json(leader, managed, row.author));
        if (!wants_links) return item;
        const auto paths = row.ino ? leader.state.paths_of(row.ino, query.root) : std::nullopt;
        std::vector<Json> links;
        for (const std::string& one : paths.value_or(std::vector<std::string>()))
            links.push_back(path(ChangePlace{one}));
        return item.set("links", paths ? Json(links) : Json());
    }

    std::optional<bool> step(const Task& retry) {
        ChangePage page;
        std::vector<Json> found;
        size_t path_bytes = bytes;
        const auto read = [&] {
            ChangeQuery part = query;
            if (wants_links) part.limit = std::min(part.limit, kLinkedRecordsPerStep);
            page = leader.state.read_changes(part);
            for (const ChangeRow& row : page.rows) {
                if (!is_wanted(row.kind)) continue;
                found.push_back(record_json(row, page.next.generation, &path_bytes));
                if (path_bytes < kChangePathBytesPerAnswer) continue;
                page.next.number = row.number;
                page.is_at_end = false;
                break;
            }
        };
        if (!leader.state.try_read(read, retry)) return std::nullopt;
        items.insert(items.end(), found.begin(), found.end());
        bytes = path_bytes;
        query.after = page.next;
        query.limit -= std::min(query.limit, found.size());
        is_at_end = page.is_at_end;
        return !is_at_end && query.limit > 0 && bytes < kChangePathBytesPerAnswer;
    }

    void run() {
        if (!leader.state.logs_changes()) return done(change_log_is_off());
        const auto self = shared_from_this();
        scan_in_steps(
            leader,
            [self](const Task& retry) { return self->step(retry); },
            [self] { self->end(); });
    }

    void end() {
        if (items.empty() && is_at_end && !query.backwards && leader.loop.now() < deadline &&
            !leader.change_waits.is_full()) {
            return leader.change_waits.wait(deadline, [self = shared_from_this()] { self->run(); });
        }
        ApiAnswer list = api_list(items);
        const std::string cursor = change_cursor_text(query.after.value_or(ChangeCursor()));
        list.json.merge({{"next", is_at_end ? Json() : Json(cursor)}, {"cursor", cursor}});
        done(list);
    }

    Leader& leader;
    const ManagedKeys managed;
    ChangeQuery query;
    const ApiDone done;
    const std::string only_kind;  // "": all
    const bool wants_links;
    const Nanos deadline;
    std::vector<Json> items;
    size_t bytes = 0;
    bool is_at_end = false;
};

// An argument that is not given keeps its value.
Result<record::ChangeRetention> change_retention_in(Leader& leader, const ApiRequest& request) {
    record::ChangeRetention wanted = leader.state.change_retention();
    const Json keep = request.arguments["keep"], size = request.arguments["max_size"];
    if (keep.is_null() && (size.is_null() || !wanted.is_on()))
        return Status(Errc::inval, "give the time for which changes are kept, such as 7d");
    if (!keep.is_null()) {
        LFS_ASSIGN(wanted.keep, keep.text() == "off" ? Nanos{0} : parse_duration(keep.text()));
    }
    if (wanted.keep > kChangeRetentionMax)
        return Status(Errc::inval, "changes can be kept for at most 36500 days");
    if (!wanted.is_on()) wanted.max_bytes = kUsualChangeLogBytes;
    if (!size.is_null()) {
        LFS_ASSIGN(wanted.max_bytes, parse_size(size.text()));
    }
    if (wanted.max_bytes < kChangeLogBytesMin || wanted.max_bytes > INT64_MAX / 2)
        return Status(Errc::inval, "the size of the change log must be from 1 MiB to 4 EiB");
    return wanted.keep == 0 ? record::ChangeRetention() : wanted;
}

Json change_retention_json(Leader& leader) {
    const record::ChangeRetention retention = leader.state.change_retention();
    const std::optional<Nanos> oldest = leader.state.oldest_change_time();
    return {{"keep_seconds", retention.keep / kSecond},
            {"max_bytes", retention.max_bytes},
            {"bytes", retention.is_on() ? leader.state.change_log_head().bytes : 0},
            {"oldest_at", oldest ? Json(date_text(*oldest)) : Json()}};
}

}  // namespace

void list_changes(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(ChangeQuery query, change_query_in(at.leader, request));
    std::make_shared<ChangeListing>(at.leader, request, std::move(query), done)->run();
}

void show_change_cursor(Office& at, const ApiRequest&, const ApiDone& done) {
    if (!at.leader.state.logs_changes()) return done(change_log_is_off());
    done({200, {{"cursor", change_cursor_text(at.leader.state.change_log_end())}}});
}

void show_or_set_change_retention(Office& at, const ApiRequest& request, const ApiDone& done) {
    Leader& leader = at.leader;
    if (!request.is_order()) return done({200, change_retention_json(leader)});
    LFS_OR_ANSWER(const record::ChangeRetention wanted, change_retention_in(leader, request));
    leader.propose(wanted.is_on() ? wanted.save() : wanted.erase(), on_success(done, [=, &leader] {
                       leader.change_waits.check();
                       done({200, change_retention_json(leader)});
                   }));
}

}  // namespace lumeofs::metad
