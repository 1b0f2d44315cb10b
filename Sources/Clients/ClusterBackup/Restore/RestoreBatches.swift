internal import ApusPrimitives

extension [ClusterBackup.Topic] {
    /// Groups that one request can create or change. A controller takes at most 10,000 records for a request, and each partition
    /// and setting is one.
    var inRequests: [[ClusterBackup.Topic]] {
        var (groups, room): ([[ClusterBackup.Topic]], Int) = ([], 0)
        for topic in self {
            let records =
                Int(topic.partitionCount) + topic.settings.count + topic.inherited.count + 16
            if records > room {
                groups.append([])
                room = 4000
            }
            groups[groups.count - 1].append(topic)
            room -= records
        }
        return groups
    }
}

extension Array where Element: Sendable {
    /// Runs `body` for each element, for so many at a time. The first error cancels the others.
    func forEach(atOnce width: Int, _ body: @escaping @Sendable (Element) async throws -> Void)
        async throws
    {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for (number, element) in enumerated() {
                if number >= width { try await group.next() }
                group.addTask { try await body(element) }
            }
            while try await group.next() != nil {}
        }
    }
}
