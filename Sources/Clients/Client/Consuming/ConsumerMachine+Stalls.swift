internal import ApusPrimitives

// What a consumer is waiting for, for its `StallReporter`.

extension ConsumerMachine {
    var stalls: [Stall] {
        catalog.stalls(of: topics ?? []) + (group?.stalls ?? [])
            + fetcher.readers.compactMap { $0.isReadable ? $0.backoff.stall : nil }
    }

    var stallSubject: String {
        group.map { "the member of group \"\($0.id)\"" } ?? "the reader"
    }
}

extension GroupLink {
    var stalls: [Stall] { [backoff, rejoins, offsetsBackoff, commits.backoff].compactMap(\.stall) }
}

extension TopicCatalog {
    /// A member gets no partitions of a topic that the metadata lacks, so no fetch ever fails.
    func stalls(of names: [String]) -> [Stall] {
        guard let answeredAt else { return [backoff.stall].compactMap { $0 } }
        return [backoff.stall].compactMap { $0 }
            + names.filter { covers($0) && awaits($0) }.map {
                Stall(cause: refusal(of: $0) ?? .missing(.topic($0)), time: answeredAt)
            }
    }
}
