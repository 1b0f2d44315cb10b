internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication

/// Chooses, at a start, between logs of one replica in several directories.
///
/// A crash at the end of a move leaves two. So does a creation that failed in one directory and was repeated in
/// another, and a disk that returns after its replicas were recreated elsewhere.
extension Storage {
    /// Keeps one log, and returns its place. The others are set aside, or deleted if they are empty.
    ///
    /// If other brokers have replicas, the log in the `assigned` directory is kept. Otherwise, or if there is
    /// none, the longest log is kept, provided that it continues all the others.
    ///
    /// - Throws: `StartError.log` if no log qualifies, or if another cannot be moved away.
    func keepOneLog(
        of id: TopicPartition, among places: [Int], assigned: UUID128, hasPeers: Bool
    ) throws(StartError) -> Int {
        let named = hasPeers ? places.first { directoryIDs[$0] == assigned } : nil
        guard let kept = named ?? (try? longestLog(of: id, among: places)) else {
            throw conflict(id, places)
        }
        for place in places where place != kept {
            let directory = directories[place]
            do throws(LogError) {
                if (try? directory.log(id)?.sizeInBytes) == 0 {
                    try directory.deleteLog(id)
                    continue
                }
                let path = try directory.setAside(id)
                world.log(.warn, "an older log of \(id) is kept in \(path): remove it")
            } catch {
                throw .log("an older log of \(id) cannot be moved away: \(error)")
            }
        }
        return kept
    }

    /// Deletes what failed creations left: it must not stand in for a log in a missing directory.
    func deleteUnfinishedLogs(of id: TopicPartition) throws(StartError) {
        for directory in directories {
            guard let log = directory.log(id), log.topicID == .zero,
                (try? log.logEndOffset) == .zero
            else { continue }
            do throws(LogError) { try directory.deleteLog(id) } catch {
                throw .log("an empty log of \(id) cannot be deleted: \(error)")
            }
        }
    }

    /// nil if the logs have diverged. Size breaks a tie, because an interrupted `cp` may lack earlier segments.
    private func longestLog(of id: TopicPartition, among places: [Int]) throws -> Int? {
        let found = places.compactMap { place in
            directories[place].log(id).map { (place: place, log: $0) }
        }
        let longest = try found.max {
            try ($0.log.logEndOffset, $0.log.sizeInBytes)
                < ($1.log.logEndOffset, $1.log.sizeInBytes)
        }
        guard let longest,
            try found.allSatisfy({ try $0.log === longest.log || longest.log.continues($0.log) })
        else { return nil }
        return longest.place
    }

    private func conflict(_ id: TopicPartition, _ places: [Int]) -> StartError {
        let named = places.map { index -> String in
            let size = (try? directories[index].log(id)?.sizeInBytes).map { "\($0) bytes" }
            return "in \(directories[index].path) (\(size ?? "damaged"))"
        }
        return .log(
            "partition \(id) is \(named.joined(separator: " and ")), and only one can be right:"
                + " move the other \(id) out of its directory and start again")
    }
}

extension Log {
    /// Whether this log has the last record of a shorter or equal log, or has deleted it. As in replication,
    /// an offset and a leader epoch identify a record. A log without a topic id may be another topic's.
    fileprivate func continues(_ other: Log) throws(LogError) -> Bool {
        let end = try other.logEndOffset
        if end == .zero { return true }
        if topicID == .zero || other.topicID == .zero { return false }
        if end <= max(try logStartOffset, try other.logStartOffset) { return true }
        let last = Offset(end.rawValue - 1)
        let (epoch, otherEpoch) = (try leaderEpoch(of: last), try other.leaderEpoch(of: last))
        return epoch != .none && epoch == otherEpoch
    }
}
