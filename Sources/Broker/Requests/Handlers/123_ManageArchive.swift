internal import ApusMetadata
package import ApusWireProtocol

/// What a broker with `remote.storage.url` does for operators and for the health check.
package protocol ArchiveAdministration: Sendable {
    /// Calls `answer` once, from any thread.
    func manage(
        _ request: ManageArchiveRequest,
        _ answer: @escaping @Sendable (ManageArchiveResponse) -> Void)

    /// Calls `answer` once, from any thread.
    func verify(
        _ request: VerifyArchiveRequest,
        _ answer: @escaping @Sendable (VerifyArchiveResponse) -> Void)

    /// Does not block.
    var troubles: [BrokerTrouble] { get }
}

/// ManageArchive, version 0: `apus archive`. Kafka has no such request, and a broker without
/// `remote.storage.url` does not announce it.
struct ManageArchiveHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let archive: any ArchiveAdministration

    func isLarge(_: ManageArchiveRequest, version _: Int16) -> Bool { true }

    func handle(_ request: ManageArchiveRequest, _ call: Call<ManageArchiveResponse>) {
        archive.manage(request) { call.answer($0) }
    }
}

extension ManageArchiveRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<ManageArchiveResponse> {
        access.require(command == ArchiveCommand.describe.rawValue ? .describe : .alter)
    }
}

extension AlterArchiveFolderRequest: ClusterChange {
    static var wish: AccessOperation { .clusterAction }
}

extension KeeperTaskRequest: NodeRequest {}
