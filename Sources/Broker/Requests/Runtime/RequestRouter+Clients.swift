package import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

// Counts what each client does, in the `ClientLedger` of the router's loop.

extension RequestRouter {
    /// Counts a request for which the connection has no meter, and returns the id of its client's.
    @inline(never) func countOfNewClient(
        _ clientID: String?, of principal: Principal, bytes: Int, on connection: any Connection,
        _ memo: inout ConnectionMemo
    ) -> Int {
        guard let ledger = rules.clients, memo.knowsPrincipal, ledger.loop.isCurrent else {
            return RequestHead.noMeter
        }
        let address = connection.peerAddress
        let name = ClientName(
            principal: ClientName.shortened(principal.description).exact,
            clientID: ClientName.shortened(clientID ?? "").exact, address: address,
            isNode: Self.isOfThisCluster(clientID: clientID)
                && rules.access?.isNode(principal, at: address) != false)
        let meter = ledger.value.meter(of: name, on: connection.id)
        _ = meter.countRequest(bytes: bytes)
        if memo.isKept, !memo.hasCountedConnection {
            memo.hasCountedConnection = true
            meter.add(ClientCounts(connections: 1))
        }
        memo.client = meter
        return meter.id
    }

    /// From any thread.
    ///
    /// - Parameter principal: nil unless the user exists.
    package func countFailedLogin(of principal: Principal?) {
        guard let ledger = rules.clients else { return }
        let name = principal?.description
        if ledger.loop.isCurrent { return ledger.value.countFailedLogin(of: name) }
        ledger.execute { $0.countFailedLogin(of: name) }
    }
}

extension AnswerRules {
    /// From any thread.
    fileprivate func count(_ counts: ClientCounts, for meterID: Int) {
        guard let ledger = clients else { return }
        if ledger.loop.isCurrent { return ledger.hotValue.add(counts, to: meterID) }
        ledger.execute { $0.add(counts, to: meterID) }
    }
}

extension Call {
    /// From any thread.
    @inline(__always) func count(_ counts: ClientCounts) {
        rules.count(counts, for: head.meterID)
    }

    /// The same call, which counts as a rebalance of its client if it succeeds.
    func countingRebalance(if isRebalance: Bool = true) -> Call {
        var call = self
        call.isRebalance = isRebalance
        return call
    }

    /// Makes the client wait for its quota. From any thread.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func throttle(forMilliseconds delay: Int32) {
        if delay <= 0 { return }
        let (connection, ledger, id) = (connection, rules.clients, head.meterID)
        connection.loop.enter {
            connection.mute(forMilliseconds: delay)
            ledger?.value.throttle(id, forMilliseconds: delay)
        }
    }

    /// On the connection's loop.
    func countResponse(_ payloads: [Payload], _ errors: AnswerErrors?) {
        guard let ledger = rules.clients else { return }
        // That one is a step of every join.
        let error = errors?.codes.first { $0 != ErrorCode.memberIdRequired.rawValue }
        var counts = ClientCounts(
            errors: error == nil ? 0 : 1, rebalances: isRebalance && error == nil ? 1 : 0)
        if head.apiKey != .produce {
            for payload in payloads { counts.bytesOut += Int64(payload.count) }
        }
        ledger.hotValue.add(counts, error: error ?? 0, to: head.meterID)
    }

    /// From any thread.
    func noteSoftware(name: String, version: String) {
        guard let ledger = rules.clients, !(connection is any InProcessConnection) else { return }
        let (connection, id) = (connection, head.meterID)
        let software = ClientSoftware(
            name: ClientName.shortened(name, to: 64), version: ClientName.shortened(version, to: 64)
        )
        connection.loop.enter {
            if !connection.isClosed { ledger.value.note(software, of: id, on: connection.id) }
        }
    }
}
