internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// The searches of one ListOffsets request that go on in archives, a few at a time (KIP-1075). They hold no
/// thread. Those that have not ended after `timeoutMs` get REQUEST_TIMED_OUT. The connection's loop owns it.
final class ArchiveSearches {
    struct Search: Sendable {
        /// Its place in the response.
        let topic: Int
        let part: Int
        let partition: Partition
        let asked: ListOffsetsRequest.ListOffsetsPartition
        /// What the disk has.
        let local: ListedOffset?
    }

    private static let width = 8
    /// For a request that names no time.
    private static let defaultMilliseconds: Int64 = 30_000

    private let call: Call<ListOffsetsResponse>
    private let isolation: Isolation
    private let milliseconds: Int64
    private let scope: Scope
    private var response: ListOffsetsResponse
    private var waiting: ArraySlice<Search>
    private var runningCount = 0

    init(
        _ searches: [Search], completing response: ListOffsetsResponse,
        to request: ListOffsetsRequest, _ call: Call<ListOffsetsResponse>
    ) {
        self.call = call
        self.response = response
        isolation = Isolation(level: request.isolationLevel)
        milliseconds = request.timeoutMs > 0 ? Int64(request.timeoutMs) : Self.defaultMilliseconds
        scope = Scope(on: call.connection.loop)
        waiting = searches[...]
    }

    func start() {
        for search in waiting {
            response.topics[search.topic].partitions[search.part].errorCode =
                ErrorCode.requestTimedOut.rawValue
        }
        scope.schedule(after: milliseconds) { [self] in finish() }
        startNext()
    }

    private func startNext() {
        if call.connection.isClosed || (waiting.isEmpty && runningCount == 0) { return finish() }
        while runningCount < Self.width, let search = waiting.popFirst() {
            runningCount += 1
            search.partition.searchArchive(
                at: search.asked.timestamp, isolation, local: search.local,
                then: scope.callback { [self] in note($0, of: search) })
        }
    }

    private func note(_ result: Result<ListedOffset?, Refusal>, of search: Search) {
        var part = response.topics[search.topic].partitions[search.part]
        switch result {
        case .success(let found):
            part.errorCode = ErrorCode.noError.rawValue
            part.report(found, to: search.asked)
        case .failure(let refusal): part.errorCode = refusal.code.rawValue
        }
        response.topics[search.topic].partitions[search.part] = part
        runningCount -= 1
        startNext()
    }

    private func finish() {
        scope.end()
        call.answer(response)
    }
}
