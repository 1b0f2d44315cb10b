internal import ApusMetadata
internal import ApusWireProtocol

/// VerifyArchive, version 0: `apus archive verify`, `skip-lost` and `recreate`. Kafka has no such request, and a
/// broker without `remote.storage.url` does not announce it. Every action may write to the bucket.
struct VerifyArchiveHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let archive: any ArchiveAdministration

    func handle(_ request: VerifyArchiveRequest, _ call: Call<VerifyArchiveResponse>) {
        archive.verify(request) { call.answer($0) }
    }
}

extension VerifyArchiveRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<VerifyArchiveResponse> { access.require(.alter) }
}
