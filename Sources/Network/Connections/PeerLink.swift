package import ApusNetworking
internal import ApusPrimitives
package import ApusWireProtocol

/// Why a request to another node has no answer.
package enum PeerFailure: Error, Sendable, CustomStringConvertible {
    /// The node's machine says that nobody listens there.
    case refused
    case disconnected(String)
    /// The node does not know the request in a form that this one can send.
    case unsupported(String)

    package var description: String {
        switch self {
        case .refused: "nothing is listening there"
        case .disconnected(let reason), .unsupported(let reason): reason
        }
    }
}

/// Requests to another node, and their responses, over one connection that is opened when it is needed.
///
/// Any thread may create and hold a link, but only its loop may use it.
package final class PeerLink: Sendable {
    package let endpoint: Endpoint
    private let session: LoopBound<PeerSession>

    /// - Parameters:
    ///   - loop: of the network; nil for its first.
    ///   - resetsAtClose: for requests that must not arrive long after they have failed.
    package init(
        to endpoint: Endpoint, network: PeerNetwork, loop: (any EventLoop)? = nil, clientID: String,
        resetsAtClose: Bool = false
    ) {
        let loop = loop ?? network.loops[0]
        self.endpoint = endpoint
        session = LoopBound(
            PeerSession(
                to: endpoint, network: network, loop: loop, clientID: clientID,
                resetsAtClose: resetsAtClose), on: loop)
    }

    package var isIdle: Bool { session.value.isIdle }

    /// A response that takes long is still arriving, although it may pause for some seconds.
    package var isReceiving: Bool { session.value.isReceiving }

    /// Whether such a response has made progress so recently.
    package func hasReceivedPart(within milliseconds: Int64) -> Bool {
        session.value.hasReceivedPart(within: milliseconds)
    }

    /// The last attempt to connect was refused. Only up to date after `probe`.
    package var isRefused: Bool { session.value.isRefused }

    /// Sends a request in the highest version that both nodes know.
    ///
    /// - Parameters:
    ///   - versions: those that can express the request; nil for all.
    ///   - answer: called once, on the loop, after this has returned.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func call<Request: RequestMessage>(
        _ request: Request, within milliseconds: Int64, in versions: ClosedRange<Int16>? = nil,
        _ answer: @escaping (Result<Request.Response, PeerFailure>) -> Void
    ) {
        session.value.call(request, within: milliseconds, in: versions, answer)
    }

    /// Starts a stream on the open connection, in place of an earlier one. Its requests and responses have a
    /// correlation id of their own, and do not come in pairs. Only for a node that has agreed to that.
    ///
    /// - Parameter receive: gets each response. It gets one failure when the connection ends.
    package func startStream(_ receive: @escaping (Result<FetchResponse, PeerFailure>) -> Void) {
        session.value.startStream(receive)
    }

    /// Sends a request of the stream. It is dropped if the stream has ended.
    package func post(_ request: FetchRequest) { session.value.post(request) }

    /// Finds out whether somebody listens there, if there is no connection. That takes a moment, so
    /// callers repeat it.
    ///
    /// A refusal from before they began is forgotten: the node may have come back without this link
    /// being used.
    package func probe() { session.value.probe() }

    /// Fails the requests that wait, before it returns. A later request opens another connection.
    package func close() { session.value.end(.disconnected("closed by this node")) }
}

extension ApiVersionsRequest {
    package static var ofThisNode: ApiVersionsRequest { ofThisProgram }
}
