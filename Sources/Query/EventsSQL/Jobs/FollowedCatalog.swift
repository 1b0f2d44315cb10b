internal import ApusPrimitives
internal import ApusSQL

/// Decides which catalog an instance runs when the catalog's topic loses entries. Performs no I/O.
///
/// While the topic has only the beginning of the known entries, or none, the known queries go on, so that a restore finds
/// them at work. Once it has other entries, those count, because two queries must not write the same results. Either
/// way there is a problem until each result that had a query has one again.
struct FollowedCatalog {
    private static let startingOver =
        "compute their results again, because a new query has no state: delete the results' topics, and send all "
        + "definitions after SET 'auto.offset.reset' = 'earliest'"

    private(set) var catalog: SQLCatalog
    private var isTopicBehind = false
    /// The queries that have stopped because their entries are gone.
    private var lost: [PersistentQuery] = []

    init(_ catalog: SQLCatalog) { self.catalog = catalog }

    /// - Parameter read: what the topic has now.
    mutating func update(to read: SQLCatalog) {
        let continues = read.continues(catalog)
        isTopicBehind = !continues && catalog.continues(read) && !catalog.queries.isEmpty
        if isTopicBehind { return }
        if !continues { lost += catalog.queries }
        lost.removeAll { query in read.queries.contains { $0.sink.topic == query.sink.topic } }
        catalog = read
    }

    var problem: String? {
        let topic = CatalogLog.entriesTopic(of: catalog.name)
        if isTopicBehind {
            return
                "the topic \(topic) has lost entries, and their queries go on only until this instance stops or "
                + "that topic gets another entry; restore it. Otherwise \(Self.startingOver)"
        }
        if lost.isEmpty { return nil }
        return
            "the topic \(topic) has lost the entries of \(lost.map(\.id).joined(separator: ", ")), which have "
            + "stopped; restart this instance to give them up, or \(Self.startingOver)"
    }
}
