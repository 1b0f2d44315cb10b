internal import ApusConnections
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol

/// Opens connections, and keeps them logged in. It carries out a `Handshake` for each.
struct Connector: Sendable {
    let configuration: ClusterConfiguration
    let network: any Network
    let world: World
    let timers: Timers
    let tasks: TaskSet
    let events: EventHub
    let latency: AverageMeter

    /// Kafka refuses a connection's next new login if it comes sooner than this after the last.
    private static let renewalGapMilliseconds: Int64 = 1000

    /// Connects, asks the broker for its APIs and their versions, and logs in.
    ///
    /// - Parameter timeout: for each step, in milliseconds.
    func open(to endpoint: Endpoint, timeout: Int64) async throws -> BrokerConnection {
        try await prepareToken(timeout)
        let channel = try await RequestChannel.open(
            to: endpoint, clientID: configuration.clientID, tls: configuration.tls,
            network: network, loop: timers.loop, timeoutMilliseconds: timeout, latency: latency)
        var handshake = Handshake(credentials: configuration.credentials, random: world.random)
        do { try await finish(&handshake, over: channel, timeout) { $0.begin() } } catch {
            channel.close()
            throw error
        }
        release(channel, handshake, renewingNoSoonerThan: world.clock.monotonic())
        channel.close(afterIdle: configuration.idleMilliseconds)
        return BrokerConnection(
            channel: channel, versions: handshake.versions, clock: world.clock,
            requestMilliseconds: configuration.requestMilliseconds)
    }

    /// Lets requests pass until the next login is due.
    private func release(
        _ channel: RequestChannel, _ handshake: Handshake, renewingNoSoonerThan time: MonotonicTime
    ) {
        guard let due = handshake.renewalTime else { return channel.noteLogin(.lasting) }
        let session = RequestChannel.Session.ending(renewAt: due) {
            tasks.start { await renew(handshake, over: channel, at: time) }
        }
        channel.noteLogin(session)
    }

    /// Logs in again on the same connection, because a broker ties share sessions to it.
    private func renew(_ handshake: Handshake, over channel: RequestChannel, at time: MonotonicTime)
        async
    {
        var handshake = handshake
        do {
            try await timers.sleep(until: time)
            try await prepareToken(configuration.connectMilliseconds)
            try await finish(&handshake, over: channel, configuration.requestMilliseconds) {
                try $0.renew()
            }
            let next = world.clock.monotonic().adding(milliseconds: Self.renewalGapMilliseconds)
            release(channel, handshake, renewingNoSoonerThan: next)
        } catch {
            if (error as? ClientError)?.isFailedLogin == true {
                events.post(.connectionFailed, .error, "\(error)")
            }
            channel.close(because: "its login could not be renewed: \(error)")
        }
    }

    private func prepareToken(_ timeout: Int64) async throws {
        try await configuration.tokens?.prepare(
            network, timers.loop, world.clock, timeoutMilliseconds: timeout)
    }

    private func finish(
        _ handshake: inout Handshake, over channel: RequestChannel, _ timeout: Int64,
        first: (inout Handshake) throws -> Handshake.Request?
    ) async throws {
        do {
            var next = try first(&handshake)
            while let request = next {
                let body = try await channel.exchange(
                    request.message, version: request.version, timeoutMilliseconds: timeout,
                    isLogin: true)
                next = try handshake.receive(body, now: world.clock.monotonic())
            }
        } catch Handshake.Failure.noLogin where handshake.versions.isEmpty {
            // The lack of all APIs is reported below.
        } catch let failure as Handshake.Failure {
            throw error(for: failure, at: channel.address)
        }
        // Otherwise every request over this connection would fail as unsupported.
        if handshake.versions.isEmpty {
            throw ClientError.omitted("the APIs of \(channel.address)")
        }
    }

    private func error(for failure: Handshake.Failure, at address: String) -> ClientError {
        let mechanism = configuration.credentials?.mechanism ?? ""
        func refusal(_ text: String) -> ClientError {
            let advice =
                mechanism == "OAUTHBEARER"
                ? "get a new token" : "check the user name, the password and sasl.mechanism"
            let reason = text.dropLast(text.hasSuffix(".") ? 1 : 0)
            return .loginFailed(address: address, reason: "\(reason); \(advice)")
        }
        return switch failure {
        case .malformed(let api, let error): .malformed(request: api.name, address: address, error)
        case .versionsRefused(let code): .refused(.init("ApiVersions at \(address)", code: code))
        case .noLogin:
            .loginFailed(
                address: address,
                reason: "this listener does not use SASL; set security.protocol to SSL or PLAINTEXT"
            )
        case .mechanismRefused(let offered):
            .loginFailed(
                address: address,
                reason: "it does not support \(mechanism); set sasl.mechanism to "
                    + offered.joined(separator: " or "))
        case .credentialsRefused(let code, let reason): refusal(reason ?? "error \(code)")
        case .abandoned(let error): refusal(error.description)
        }
    }
}

extension BrokerConnection {
    /// Throws if the listener wants a login. Only such a listener names its mechanisms.
    func expectNoLogin(by deadline: MonotonicTime) async throws {
        let response = try? await call(SaslHandshakeRequest(), by: deadline)
        guard let offered = response?.offeredMechanisms else { return }
        close()
        throw ClientError.loginFailed(
            address: address,
            reason: "this client has no credentials; set security.protocol to SASL_SSL or "
                + "SASL_PLAINTEXT, and sasl.mechanism to \(offered.joined(separator: " or "))")
    }
}

extension SupportedVersions {
    fileprivate var isEmpty: Bool { APIKey.allCases.allSatisfy { self[$0] == nil } }
}
