internal import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
package import ApusWireProtocol

/// Requests of other nodes that the quorum's machine answers, on the listeners for controllers.
///
/// - Vote, 0 to 2 (KIP-595, KIP-853; pre-votes: KIP-996).
/// - BeginQuorumEpoch and EndQuorumEpoch, 0 and 1.
/// - Fetch, 12 to 18, of the metadata log and of nothing else.
/// - FetchSnapshot, 0 and 1 (KIP-630).
/// - AddRaftVoter, 0 and 1, RemoveRaftVoter and UpdateRaftVoter, 0 (KIP-853).
struct QuorumHandler<Request: QuorumMessage>: RequestHandler {
    static var versions: ClosedRange<Int16> { Request.servedVersions }

    let quorum: QuorumDriver
    let clusterID: String

    /// The metadata log holds credentials: whoever fetches it is a node, whatever the request says.
    func restrict(_ request: inout Request, to access: Access) -> Verdict<Request.Response> {
        Request.apiKey == .fetch ? access.require(.clusterAction) : request.restrict(to: access)
    }

    func handle(_ request: Request, _ call: Call<Request.Response>) {
        let listener = call.connection.listenerName
        quorum.serve(request, of: clusterID) { outcome in
            switch outcome {
            case .success(let reply):
                call.answer(Request.Response(reply, listener: listener))
            case .failure(let error): call.answer(Request.Response(error))
            }
        }
    }
}

extension QuorumDriver {
    /// Hands in a request in Kafka's form. From any thread.
    func serve(
        _ request: some QuorumMessage, of clusterID: String,
        _ reply: @escaping @Sendable (Result<QuorumReply, QuorumMessageError>) -> Void
    ) {
        do throws(QuorumMessageError) {
            serve(try request.quorumRequest(clusterID: clusterID)) { reply(.success($0)) }
        } catch {
            reply(.failure(error))
        }
    }
}

/// A request to the quorum's machine, in Kafka's form.
protocol QuorumMessage: GuardedRequest where Response: QuorumResponse {
    static var servedVersions: ClosedRange<Int16> { get }
    func quorumRequest(clusterID: String) throws(QuorumMessageError) -> QuorumRequest
}

protocol QuorumResponse: RefusableResponse {
    /// - Parameter listener: that on which the request came, for the leader has an address on each.
    init(_ reply: QuorumReply, listener: String)
    /// To a request that is not for this quorum.
    init(_ error: QuorumMessageError)
}

extension QuorumMessage {
    static var servedVersions: ClosedRange<Int16> { versions }
}

extension VoteRequest: QuorumMessage {}
extension BeginQuorumEpochRequest: QuorumMessage {}
extension EndQuorumEpochRequest: QuorumMessage {}
extension FetchRequest: QuorumMessage {
    /// The first one says the epoch of the last record, by which logs are compared.
    static var servedVersions: ClosedRange<Int16> { 12...versions.upperBound }
}
extension FetchSnapshotRequest: QuorumMessage {}
extension AddRaftVoterRequest: QuorumMessage {}
extension RemoveRaftVoterRequest: QuorumMessage {}
extension UpdateRaftVoterRequest: QuorumMessage {}

extension QuorumResponse where Self: CodedResponse {
    init(_ error: QuorumMessageError) { self = .error(error.code) }
}

extension VoteResponse: QuorumResponse {
    init(_ reply: QuorumReply, listener: String) {
        self.init(vote: reply.answer, listener: listener)
    }
}
extension BeginQuorumEpochResponse: QuorumResponse {
    init(_ reply: QuorumReply, listener: String) { self.init(reply.answer, listener: listener) }
}
extension EndQuorumEpochResponse: QuorumResponse {
    init(_ reply: QuorumReply, listener: String) { self.init(reply.answer, listener: listener) }
}
extension FetchResponse: QuorumResponse, CodedResponse {
    init(_ reply: QuorumReply, listener: String) {
        self.init(
            reply.answer, records: reply.records, logStart: reply.logStart, listener: listener)
    }
}
extension FetchSnapshotResponse: QuorumResponse, CodedResponse {
    init(_ reply: QuorumReply, listener: String) {
        self.init(reply.answer, content: reply.records, listener: listener)
    }
}
extension AddRaftVoterResponse: QuorumResponse, CodedResponse {
    init(_ reply: QuorumReply, listener _: String) { self.init(reply.answer.error) }
}
extension RemoveRaftVoterResponse: QuorumResponse, CodedResponse {
    init(_ reply: QuorumReply, listener _: String) { self.init(reply.answer.error) }
}
extension UpdateRaftVoterResponse: QuorumResponse, CodedResponse {
    init(_ reply: QuorumReply, listener: String) { self.init(reply.answer, listener: listener) }
}
