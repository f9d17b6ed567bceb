// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/session_table.h"

namespace lumeofs::metad {

SessionTable::SessionTable(Db& db, Totals& totals)
    : db_(db),
      totals_(totals),
      state_(db, "SELECT state FROM session WHERE id=?1"),
      select_(db, "SELECT * FROM session WHERE id=?1 AND state<>3"),
      live_of_client_(db,
                      "SELECT id FROM session WHERE client_high=?1 AND client_low=?2"
                      " AND state=1 ORDER BY id LIMIT 1"),
      all_(db, "SELECT * FROM session WHERE state<>3 ORDER BY id"),
      next_ending_(db, "SELECT id FROM session WHERE state=3 AND id>?1 ORDER BY id LIMIT 1"),
      insert_(db, "INSERT INTO session VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9)"),
      set_state_(db, "UPDATE session SET state=?2, fence=?3 WHERE id=?1"),
      set_lapsed_(db, "UPDATE session SET fence=?2, lapsed=?3 WHERE id=?1"),
      set_credential_(db, "UPDATE session SET credential=?2 WHERE id=?1"),
      delete_(db, "DELETE FROM session WHERE id=?1"),
      load_slot_(db, "SELECT sequence, reply FROM slot WHERE session=?1 AND slot=?2"),
      save_slot_(db,
                 "INSERT INTO slot VALUES(?1,?2,?3,?4) ON CONFLICT(session, slot) DO UPDATE SET"
                 " sequence=?3, reply=?4"),
      delete_slots_(db, "DELETE FROM slot WHERE session=?1"),
      fences_(db, "SELECT number, session FROM fence WHERE number>?1 ORDER BY number LIMIT ?2"),
      insert_fence_(db, "INSERT INTO fence VALUES(?1,?2)"),
      count_fences_(db, "SELECT count(*) FROM fence"),
      trim_fences_(db,
                   "DELETE FROM fence WHERE number IN (SELECT number FROM fence ORDER BY number"
                   " LIMIT ?1)"),
      states_(db),
      sequences_(db) {}

namespace {
SessionRow read_session(const Statement::Cursor& cursor) {
    SessionRow row;
    row.id = cursor.id<SessionId>(0);
    row.client_high = cursor.u64(1);
    row.client_low = cursor.u64(2);
    row.host = cursor.text(3);
    row.mount = cursor.text(4);
    row.state = cursor.u32(5) == kSessionLive ? SessionState::live : SessionState::fenced;
    row.fence_number = cursor.u64(6);
    row.lapsed = cursor.u64(7);
    row.credential = cursor.u64(8);
    return row;
}
}  // namespace

uint32_t SessionTable::state(SessionId id) {
    return *states_.load({id.value}, [&] {
        Statement::Cursor cursor = state_.start(id);
        return cursor.next() ? cursor.u32(0) : 0;
    });
}

std::optional<SessionRow> SessionTable::load(SessionId id) {
    Statement::Cursor cursor = select_.start(id);
    if (!cursor.next()) return std::nullopt;
    return read_session(cursor);
}

std::optional<SessionId> SessionTable::live_of_client(uint64_t high, uint64_t low) {
    Statement::Cursor cursor = live_of_client_.start(high, low);
    if (!cursor.next()) return std::nullopt;
    return cursor.id<SessionId>(0);
}

std::vector<SessionRow> SessionTable::all() {
    std::vector<SessionRow> found;
    Statement::Cursor cursor = all_.start();
    while (cursor.next()) found.push_back(read_session(cursor));
    return found;
}

std::optional<SessionId> SessionTable::next_ending(SessionId after) {
    Statement::Cursor cursor = next_ending_.start(after);
    if (!cursor.next()) return std::nullopt;
    return cursor.id<SessionId>(0);
}

void SessionTable::insert(const SessionRow& row) {
    states_.forget({row.id.value});
    insert_.run(row.id,
                row.client_high,
                row.client_low,
                row.host,
                row.mount,
                kSessionLive,
                row.fence_number,
                row.lapsed,
                row.credential);
    ++totals_.sessions;
}

void SessionTable::set_fenced(SessionId id, uint64_t fence_number) {
    states_.forget({id.value});
    set_state_.run(id, kSessionFenced, fence_number);
}

void SessionTable::set_lapsed(SessionId id, uint64_t fence_number, uint64_t lapsed) {
    set_lapsed_.run(id, fence_number, lapsed);
}

void SessionTable::set_credential(SessionId id, uint64_t credential) {
    set_credential_.run(id, credential);
}

void SessionTable::set_ending(SessionId id) {
    states_.forget({id.value});
    sequences_.forget_all();
    write_slots();  // every metad must count the same number of deleted rows (I4)
    delete_slots_.run(id);
    set_state_.run(id, kSessionEnding, uint64_t{0});
    --totals_.sessions;
}

void SessionTable::remove(SessionId id) {
    states_.forget({id.value});
    delete_.run(id);
}

std::optional<uint64_t> SessionTable::last_sequence(SessionId session, uint32_t slot) {
    if (const auto found = unwritten_.find({session, slot}); found != unwritten_.end())
        return found->second.sequence;
    return sequences_.load({session.value, slot}, [&] {
        Statement::Cursor cursor = load_slot_.start(session, slot);
        return cursor.next() ? std::optional(cursor.u64(0)) : std::nullopt;
    });
}

std::optional<SlotRow> SessionTable::load_slot(SessionId session, uint32_t slot) {
    if (const auto found = unwritten_.find({session, slot}); found != unwritten_.end())
        return found->second;
    Statement::Cursor cursor = load_slot_.start(session, slot);
    if (!cursor.next()) return std::nullopt;
    const View reply = cursor.blob(1);
    return SlotRow{cursor.u64(0), Bytes(reply.begin(), reply.end())};
}

void SessionTable::save_slot(SessionId session, uint32_t slot, SlotRow row) {
    sequences_.put({session.value, slot}, row.sequence);
    unwritten_[{session, slot}] = std::move(row);
}

void SessionTable::write_slots() {
    const uint64_t before = db_.changes();
    for (const auto& [key, row] : std::exchange(unwritten_, {}))
        save_slot_.run(key.first, key.second, row.sequence, row.reply);
    slots_written_ += db_.changes() - before;
}

std::vector<FenceRow> SessionTable::fences_since(uint64_t number, uint32_t limit) {
    std::vector<FenceRow> found;
    Statement::Cursor cursor = fences_.start(number, limit);
    while (cursor.next()) found.push_back({cursor.u64(0), cursor.id<SessionId>(1)});
    return found;
}

void SessionTable::insert_fence(const FenceRow& row) { insert_fence_.run(row.number, row.session); }

void SessionTable::trim_fences(uint64_t keep) {
    uint64_t count = 0;
    {
        Statement::Cursor cursor = count_fences_.start();
        if (cursor.next()) count = cursor.u64(0);
    }
    if (count > keep) trim_fences_.run(count - keep);
}

NodeTable::NodeTable(Db& db)
    : select_(db, "SELECT * FROM node WHERE id=?1"),
      all_(db, "SELECT * FROM node ORDER BY id"),
      replace_(db,
               "INSERT INTO node VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12) ON CONFLICT(id)"
               " DO UPDATE SET role=?2, uuid_high=?3, uuid_low=?4, address=?5,"
               " http_address=?6, zone=?7, state=?8, incarnation=?9, attempt=?10,"
               " release=?11, disk_logs=?12") {}

namespace {
NodeRow read_node(const Statement::Cursor& cursor) {
    NodeRow row;
    row.id = cursor.id<NodeId>(0);
    row.role = static_cast<uint8_t>(cursor.u32(1));
    row.uuid_high = cursor.u64(2);
    row.uuid_low = cursor.u64(3);
    row.address = cursor.text(4);
    row.http_address = cursor.text(5);
    row.zone = cursor.text(6);
    row.state = static_cast<uint8_t>(cursor.u32(7));
    row.incarnation = cursor.id<Incarnation>(8);
    row.attempt = cursor.u64(9);
    row.release = cursor.text(10);
    row.disk_logs = cursor.text(11);
    return row;
}
}  // namespace

std::optional<NodeRow> NodeTable::load(NodeId id) {
    Statement::Cursor cursor = select_.start(id);
    if (!cursor.next()) return std::nullopt;
    return read_node(cursor);
}

std::vector<NodeRow> NodeTable::all() {
    std::vector<NodeRow> found;
    Statement::Cursor cursor = all_.start();
    while (cursor.next()) found.push_back(read_node(cursor));
    return found;
}

void NodeTable::save(const NodeRow& row) {
    replace_.run(row.id,
                 uint32_t{row.role},
                 row.uuid_high,
                 row.uuid_low,
                 row.address,
                 row.http_address,
                 row.zone,
                 uint32_t{row.state},
                 row.incarnation,
                 row.attempt,
                 row.release,
                 row.disk_logs);
}

}  // namespace lumeofs::metad
