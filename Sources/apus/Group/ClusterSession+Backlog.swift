internal import ApusClient
internal import ApusPrimitives

extension ClusterSession {
    /// Names a share group's records that wait or are kept before they are given up, since its lag leaves them out.
    func noteBacklog(of group: String, in offsets: some Collection<CommittedOffset>) {
        let waiting = offsets.reduce(0) { $0 + $1.backlog.waitingCount }
        let kept = offsets.reduce(0) { $0 + $1.backlog.keptCount }
        if waiting + kept == 0 { return }
        note(
            "share group \"\(group)\" has unfinished records that are not lag: \(waiting) waiting and \(kept) kept"
        )
    }
}
