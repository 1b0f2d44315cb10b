package import ApusCatalogs
package import ApusEvents
internal import ApusPrimitives
package import ApusSQL

/// The topics of a catalog of streams, tables and queries, with the options of its statements. Callable from any task.
package final class CatalogLog: Sendable {
    package typealias Home = CatalogHome

    let topics: CatalogTopics<SQLCatalog, QueryStatus>
    package let options: SQLQueryOptions

    package init(_ home: Home, _ options: SQLQueryOptions) throws {
        topics = try CatalogTopics(home, name: options.catalog)
        self.options = options
    }

    package var home: Home { topics.home }

    package var log: EventLog { get throws { try topics.log } }

    var runtime: EventRuntime { topics.runtime }

    static func entriesTopic(of catalog: String) -> String {
        CatalogTopics<SQLCatalog, QueryStatus>.entriesTopic(of: catalog)
    }

    /// With all entries that were written before the call.
    package func catalog() async throws -> SQLCatalog { try await topics.catalog() }

    /// Returns false if another entry came first, so that this one does not count.
    func append(_ entry: CatalogEntry) async throws -> Bool {
        try await topics.append(entry.stored, revision: entry.revision, token: entry.token)
    }

    package func reports() async throws -> [InstanceReport] { try await topics.reports() }
}

extension SQLCatalog: RevisedCatalog {}
