package import ApusPrimitives
package import ApusRevisions

/// The streams, tables and persistent queries, as the entries of the catalog's topic add up. Performs no I/O.
///
/// Only `replay` changes it.
package struct SQLCatalog: Sendable {
    private static let mostFormer = 1000

    /// What the names of its topics and groups begin with.
    package let name: String
    package private(set) var sources: [DeclaredSource] = []
    package private(set) var queries: [PersistentQuery] = []
    /// Queries that have ended, whose state is still there.
    package private(set) var retired: [PersistentQuery] = []
    /// The latest statements that no longer hold, each with the name of what it has created or inserted into.
    private var former: [(name: ExactString, text: String, isInsert: Bool)] = []
    /// By source: the revision that has created it.
    private var definedAt: [ExactString: Int] = [:]
    package private(set) var revisions = CatalogRevisions()

    package init(named name: String) { self.name = name }

    package var revision: Int { revisions.current }

    /// Whether its entries begin with all those of the other.
    package func continues(_ other: SQLCatalog) -> Bool { revisions.continues(other.revisions) }

    package mutating func replay(_ value: Bytes?) throws(CatalogDamage) {
        guard let entry = try value.flatMap(CatalogEntry.init(stored:)),
            try revisions.admit(revision: entry.revision, token: entry.token)
        else { return }
        noteFormer(in: entry)
        retired.removeAll { entry.removedJobs.contains($0.job) }
        retired += queries.filter { entry.endedJobs.contains($0.job) }
        let replaced = queries.first { $0.job == entry.query?.job }
        queries.removeAll { entry.endedJobs.contains($0.job) || $0.job == entry.query?.job }
        sources.removeAll { $0.name.exact == (entry.source?.name ?? entry.dropped)?.exact }
        if let name = entry.dropped { definedAt[name.exact] = nil }
        if let source = entry.source {
            sources.append(source)
            updateReaders(of: source)
            definedAt[source.name.exact] = definedAt[source.name.exact] ?? entry.revision
        }
        guard var query = entry.query else { return }
        query.formerColumnCounts = (replaced?.columnCounts ?? []).filter {
            $0 != query.sources.map(\.columns.count)
        }
        queries.append(query)
    }

    private mutating func updateReaders(of source: DeclaredSource) {
        for (number, query) in queries.enumerated() {
            for (index, read) in query.sources.enumerated()
            where read.name.exact == source.name.exact {
                queries[number].sources[index].skipsSchemaErrors = source.skipsSchemaErrors
            }
        }
    }

    /// Without the sources and queries that have a topic which is not shown.
    package func showing(_ isShown: (String) -> Bool) -> SQLCatalog {
        var part = self
        part.sources.removeAll { !isShown($0.topic) }
        part.queries.removeAll { !($0.sources + [$0.sink]).map(\.topic).allSatisfy(isShown) }
        return part
    }

    private mutating func noteFormer(in entry: CatalogEntry) {
        for source in sources
        where source.name.exact == (entry.source?.name ?? entry.dropped)?.exact {
            former.append((source.name.exact, source.text, false))
        }
        for query in queries where query.isInsert && entry.endedJobs.contains(query.job) {
            former.append((query.sink.name.exact, query.text, true))
        }
        former.removeAll { $0.isInsert && $0.name == entry.dropped?.exact }
        former.removeFirst(max(former.count - Self.mostFormer, 0))
    }

    /// It tells a source from a later one of the same name. nil if there is none.
    package func revision(defining name: String) -> Int? { definedAt[name.exact] }

    /// Whether the statement has held for this source, and was replaced or terminated.
    func hasOutlived(_ statement: SQLStatement, of source: DeclaredSource) -> Bool {
        former.contains { $0.name == source.name.exact && statement.repeats($0.text) }
    }

    /// The queries in rounds, each of which reads only what earlier rounds write.
    package var queriesInOrder: [[PersistentQuery]] {
        var (rounds, rest) = ([[PersistentQuery]](), queries)
        while !rest.isEmpty {
            let written = rest.map(\.sink.topic)
            let ready = rest.filter { !$0.sources.contains { written.contains($0.topic) } }
            rounds.append(ready.isEmpty ? rest : ready)
            rest.removeAll { query in ready.isEmpty || ready.contains { $0.job == query.job } }
        }
        return rounds
    }

    package func writers(of source: DeclaredSource) -> [PersistentQuery] {
        queries.filter { $0.sink.name.exact == source.name.exact }
    }

    package func readers(of source: DeclaredSource) -> [PersistentQuery] {
        queries.filter { $0.sources.contains { $0.name.exact == source.name.exact } }
    }

    // MARK: Names

    func source(_ name: Name) -> DeclaredSource? {
        sources.first { $0.name.exact == name.declared.exact }
    }

    func source(_ written: Select.Source) -> DeclaredSource? {
        written.isTopic ? nil : source(written.topic)
    }

    func requireSource(
        _ written: PlacedName, advice: String = "CREATE STREAM declares one on a topic"
    ) throws(SQLError) -> DeclaredSource {
        if let found = source(written.name) { return found }
        let name = written.name.declared
        let other = sources.first { $0.name.uppercased() == name.uppercased() }
        let hint =
            other.map { "; did you mean \($0.name.inBackticks)?" }
            ?? name.hint(among: sources.map(\.name))
        throw SQLError(
            "there is no stream or table \(name)\(hint.isEmpty ? "; " + advice : hint)",
            at: written.place, .unknownTopic)
    }

    func requireQuery(_ written: PlacedName) throws(SQLError) -> PersistentQuery {
        if let index = written.name.index(in: queries.map(\.id)) { return queries[index] }
        let ids = (source(written.name).map(writers) ?? []).map(\.id)
        let advice =
            ids.isEmpty
            ? "SHOW QUERIES lists them" : "did you mean \(ids.joined(separator: " or "))?"
        throw SQLError(
            "there is no query \(written.name.text); \(advice)", at: written.place,
            .unknownTopic)
    }
}

extension PersistentQuery {
    /// How many columns each source has had, in all forms of the query up to this one.
    var columnCounts: [[Int]] { formerColumnCounts + [sources.map(\.columns.count)] }
}
