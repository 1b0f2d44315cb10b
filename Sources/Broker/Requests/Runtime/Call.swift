internal import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusReplication
internal import ApusSettings
package import ApusWireProtocol

extension RequestHead {
    init(_ header: RequestHeader, of principal: Principal = .anonymous) {
        self.init(
            apiKey: header.apiKey, version: header.apiVersion, correlationID: header.correlationId,
            clientID: header.clientId, principal: principal)
    }
}

/// How long an answer may be, where large requests are carried out, and where the operator hears of
/// connections that are closed.
package final class AnswerRules: Sendable {
    /// Beyond so many nobody means what he asks; a frame of one megabyte may hold hundreds of thousands.
    package static let elementLimit = 1_000_000

    /// Things that one request may name.
    let maximumElements: Int
    /// The most bytes of an answer, its length field included. The default is what that field can
    /// say.
    let maximumBytes: Int
    /// The same without records, which are sent from their files.
    let maximumMemory: Int
    /// nil: all on the loop.
    package let background: (any BackgroundWork)?
    let hasBackground: Bool
    /// nil: everybody may do everything.
    package let access: AccessGuard?
    let isGuarded: Bool
    /// nil: quotas do not count here.
    let throttles: Throttles?
    /// nil: they have no bound.
    package let abandoned: AbandonedRequests?
    /// nil: no writer is turned away.
    private let view: CurrentView?
    let peerLog: RateLimitedLog
    /// nil: requests leave no audit events.
    let audit: RequestAudit?
    /// That of one loop. nil: clients are not counted.
    let clients: LoopBound<ClientLedger>?

    package init(
        maximumBytes: Int = Int(Int32.max), maximumMemory: Int = .max,
        maximumElements: Int = elementLimit,
        background: (any BackgroundWork)? = nil, access: AccessGuard? = nil,
        throttles: Throttles? = nil, abandoned: AbandonedRequests? = nil, view: CurrentView? = nil,
        audit: RequestAudit? = nil, peerLog: RateLimitedLog
    ) {
        self.maximumBytes = maximumBytes
        self.maximumMemory = maximumMemory
        self.maximumElements = maximumElements
        self.background = background
        hasBackground = background != nil
        self.access = access
        isGuarded = access != nil
        self.throttles = throttles
        self.abandoned = abandoned
        self.view = view
        self.audit = audit
        self.peerLog = peerLog
        clients = nil
    }

    /// A copy for one loop.
    init(_ rules: AnswerRules, counting clients: LoopBound<ClientLedger>) {
        maximumBytes = rules.maximumBytes
        maximumMemory = rules.maximumMemory
        maximumElements = rules.maximumElements
        background = rules.background
        hasBackground = rules.hasBackground
        access = rules.access
        isGuarded = rules.isGuarded
        throttles = rules.throttles
        abandoned = rules.abandoned
        view = rules.view
        audit = rules.audit
        peerLog = rules.peerLog
        self.clients = clients
    }

    /// Whether the broker has fenced itself, and another one may lead a partition of the topic.
    func turnsAwayWriters(of topic: String) -> Bool {
        guard let view, view.liveness.isSelfFenced else { return false }
        let cluster = view.now
        // If the topic is missing here, the rest of the cluster may have created it.
        guard let known = cluster.image.topic(named: topic) else { return true }
        return known.partitions.contains {
            cluster.mayHaveLost($0, of: known.id, view.liveness)
        }
    }

    var longest: Int { min(maximumBytes, maximumMemory) }
}

/// One request that waits for its answer.
///
/// Exactly one of `answer`, `answerNothing` and `close` ends it, once. Each may be called from any
/// thread: away from the connection's loop the answer is posted there.
package struct Call<Response: ResponseMessage>: Sendable {
    let head: RequestHead
    let connection: any Connection
    let slot: ReplySlot
    /// nil where requests are not counted.
    let meter: RequestMeter?
    let rules: AnswerRules
    /// nil where the cluster has no quotas.
    var usage: Throttles.Usage?
    /// About what the request takes of memory, with its frame.
    var requestBytes = 0
    /// Has it counted for as long as anybody keeps this call.
    var claim: AbandonedRequests.Claim?
    /// Runs just before the answer leaves, and adds what was not allowed.
    var completion: (@Sendable (inout Response) -> Void)?
    var isRebalance = false

    var version: Int16 { head.version }

    /// The same call, but the connection's next request waits for its answer. For requests that must not be
    /// overtaken, and for long answers that other loops make: those count only when they are queued.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func holdingConnection() -> Call {
        let (connection, completion) = (connection, completion)
        connection.loop.enter { connection.mute() }
        var call = self
        call.completion = {
            completion?(&$0)
            connection.loop.enter { connection.unmute() }
        }
        return call
    }

    /// Sends the response in the place that belongs to this request. One that is longer than an
    /// answer may be closes the connection.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func answer(_ response: Response) {
        if completion == nil, usage == nil { return send(response) }
        var response = response
        completion?(&response)
        if let usage {
            response.throttleTimeMs = usage.delay(after: response)
            throttle(forMilliseconds: response.throttleTimeMs)
        }
        send(response)
    }

    private func send(_ response: Response) {
        guard let payloads = frame(response) else {
            return close(
                "the response to \(head.apiKey) is longer than \(rules.longest) bytes: the "
                    + "client must request less at a time")
        }
        let isCounted = meter != nil || head.meterID != RequestHead.noMeter
        complete(payloads, isCounted ? AnswerErrors(response, version: version) : nil)
    }

    /// The client expects no response (acks=0), or has gone.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func answerNothing() {
        if let usage { throttle(forMilliseconds: usage.delay()) }
        complete([], nil)
    }

    /// As `answerNothing`, and closes the connection when the requests before this one have their answers.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func answerNothing(andClose reason: String) {
        connection.loop.enter { [self] in
            connection.tellOfClosing(because: reason, rules.peerLog)
            count(ClientCounts(errors: 1))
            connection.finish(reason)
            complete([], nil)
        }
    }

    private func complete(_ payloads: [Payload], _ errors: AnswerErrors?) {
        if connection.loop.isCurrent {
            if !payloads.isEmpty { countResponse(payloads, errors) }
            connection.complete(slot, with: payloads)
            meter?.answered(head.apiKey, errors)
        } else {
            connection.loop.execute { [self] in complete(payloads, errors) }
        }
    }

    /// Closes the connection, where no response is possible, with a line in the log.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func close(_ reason: String) {
        if connection.loop.isCurrent {
            count(ClientCounts(errors: 1))
            connection.close(because: reason, rules.peerLog)
        } else {
            connection.loop.execute { [self] in close(reason) }
        }
    }

    /// The response with all that stands before it; nil where it is too long.
    func frame(_ response: Response) -> [Payload]? {
        var writer = ByteWriter(
            capacity: 128, limit: rules.maximumBytes, memoryLimit: rules.maximumMemory)
        writer.write(0 as Int32)
        ResponseHeader(correlationId: head.correlationID).encode(
            into: &writer, apiKey: Response.apiKey, apiVersion: version)
        response.encode(into: &writer, version: version)
        guard !writer.isOverfull, let length = Int32(exactly: writer.totalCount - 4) else {
            return nil
        }
        writer.patch(length, at: 0)
        return writer.finishPayloads()
    }
}

/// Carries a request of this process, whose sender cannot turn to another broker.
protocol InProcessConnection: Connection {}

extension Connection {
    /// Reads no further request for a while. From any thread.
    func mute(forMilliseconds delay: Int32) {
        if delay <= 0 { return }
        loop.enter { [self] in
            mute()
            _ = loop.schedule(at: loop.now.adding(milliseconds: Int64(delay))) { [weak self] in
                self?.unmute()
            }
        }
    }

    /// Closes the connection for something that its peer asked for. The peer gets no word of why,
    /// so the operator does. On the connection's loop.
    func close(because reason: String, _ peerLog: RateLimitedLog) {
        tellOfClosing(because: reason, peerLog)
        close(reason)
    }

    fileprivate func tellOfClosing(because reason: String, _ peerLog: RateLimitedLog) {
        if isClosed { return }
        peerLog.write(.warn, at: loop.now, "closing the connection of \(peer): \(reason)")
    }
}
