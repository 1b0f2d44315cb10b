internal import ApusArchive
internal import ApusObjectStorage
internal import ApusPrimitives

/// The catalogs that one listing of a store's archive has shown.
struct CatalogListing: Sendable {
    /// The raw value ends the key.
    enum Role: String, CaseIterable, Sendable {
        case original = ""
        /// The same again, so that no single object is needed for all of a restore. It is written once the
        /// identity has been seen beside the original.
        case copy = ".copy"
        /// Of an archive that a takeover has set aside. Nothing that it needs is swept.
        case replaced = ".replaced"

        func key(_ name: CatalogName) -> String { ArchiveLedger.keys.catalog(name) + rawValue }
    }

    struct Object: Sendable {
        let name: CatalogName
        let role: Role
        /// By the clock of the object store.
        let modified: Int64

        var key: String { role.key(name) }
    }

    /// Ascending by name.
    let objects: [Object]

    init(_ connection: ArchiveConnection) throws(LogStoreError) {
        let add: @Sendable (inout [Object], ObjectPage.Entry) -> Void = { objects, entry in
            for role in Role.allCases where entry.key.hasSuffix(role.rawValue) {
                let key = String(entry.key.dropLast(role.rawValue.count))
                guard let name = ArchiveLedger.keys.catalogName(ofKey: key) else { continue }
                objects.append(Object(name: name, role: role, modified: entry.modified))
            }
        }
        objects = try connection.request {
            $0.reduce(prefix: ArchiveLedger.keys.catalogs, into: [], add, then: $1)
        }.sorted { ($0.name, $0.role.rawValue) < ($1.name, $1.role.rawValue) }
    }

    /// Ascending, and without those that are only set aside.
    var names: [CatalogName] { Set(objects.filter { $0.role != .replaced }.map(\.name)).sorted() }

    /// Ascending.
    var replaced: [CatalogName] { objects.filter { $0.role == .replaced }.map(\.name) }

    func hasBothCopies(of name: CatalogName) -> Bool {
        [Role.original, .copy].allSatisfy { role in
            objects.contains { $0.name == name && $0.role == role }
        }
    }
}
