internal import ApusAccessControl
internal import ApusPrimitives
internal import ApusSQL

/// What a caller may have the gateway do under its own login. Brokers check what the caller's client does.
struct SQLRights: Sendable {
    enum Operation: String {
        case describe = "Describe"
        case read = "Read"
        case write = "Write"
        case delete = "Delete"
    }

    /// Nil if every topic is open to everybody.
    let user: UserRights?
    /// Nobody reads the connectors' secrets or changes their own topics, whatever the ACLs allow.
    var connectors = ConnectorSettings()

    func allows(_ operation: Operation, _ topic: String) -> Bool {
        let wanted: AccessOperation =
            switch operation {
            case .describe: .describe
            case .read: .read
            case .write: .write
            case .delete: .delete
            }
        return user?.allows(wanted, topic: topic) ?? true
    }

    func require(_ operation: Operation, _ topics: [String]) throws(RegistryError) {
        if operation == .read { for topic in topics { try connectors.requireReadable(topic) } }
        guard let topic = topics.first(where: { !allows(operation, $0) }) else { return }
        let name = allows(.describe, topic) ? "topic '\(topic)'" : "a topic of this statement"
        throw RegistryError(40301, "User is denied operation \(operation.rawValue) on \(name)")
    }

    /// Connect's routes see the gateway's address in place of the caller's, and those of another server may be open to all.
    func requireForConnectors(changing: Bool) throws(RegistryError) {
        guard let user, !(changing ? user.allowsCluster : user.seesCluster) else { return }
        throw RegistryError(
            40301, "User is denied operation \(changing ? "Alter" : "Describe") on the cluster")
    }

    /// A query's text names all its sources and their columns.
    func shows(_ query: PersistentQuery) -> Bool {
        (query.sources + [query.sink]).allSatisfy { allows(.describe, $0.topic) }
    }

    /// Throws unless the caller may do everything that the decision comes to.
    func approve(_ decision: Decision, in catalog: SQLCatalog, schemasTopic: String) throws {
        let (entry, subject) = (decision.entry, decision.subject)
        let written = [entry?.query?.sink.topic, decision.sink?.source.topic].compactMap(\.self)
        let created = decision.topic.flatMap { $0.partitions == nil ? nil : $0.name }
        if written.contains(schemasTopic)
            || [created, decision.deletedTopic].contains(schemasTopic)
        {
            throw RegistryError(40301, "Only the registry changes \(schemasTopic).")
        }
        for topic in written + [created, decision.deletedTopic].compactMap(\.self) {
            try connectors.requireWritable(topic)
        }
        if let topic = entry?.source?.topic { try connectors.requireReadable(topic) }
        try require(.read, entry?.query?.sources.map(\.topic) ?? [])
        try require(.write, written)
        guard let entry else { return try require(.describe, subject.map { [$0.topic] } ?? []) }
        // What is replaced, dropped or terminated.
        try require(
            .write, catalog.sources.filter { $0.name.exact == subject?.name.exact }.map(\.topic))
        try require(
            .write, catalog.queries.filter { entry.endedJobs.contains($0.job) }.map(\.sink.topic))
        if let topic = decision.deletedTopic { try require(.delete, [topic]) }
        if let topic = entry.source?.topic, !allows(.write, topic) { try require(.read, [topic]) }
    }
}
