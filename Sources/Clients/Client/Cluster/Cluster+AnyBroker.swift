internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

// Requests that any broker can serve. A broker that is cut off from its cluster still takes
// connections, and responds with errors, with what it knew, or not at all. So none is asked for ever.

/// Counts the attempts at something, to give each broker a turn of several attempts.
final class Turns: Sendable {
    private let length: Int
    private let attempts = Atomic(0)

    init(length: Int = 3) { self.length = length }

    /// The turn of one more attempt.
    func next() -> Int { attempts.wrappingAdd(1, ordering: .relaxed).oldValue / length }
}

extension Cluster {
    /// One attempt to ask whichever broker answers.
    ///
    /// - Parameter turn: as for `BrokerDirectory.candidates(turn:now:)`.
    nonisolated func askAnyBroker<Answer: Sendable>(
        for purpose: Purpose, turn: Int = 0, by deadline: MonotonicTime,
        _ ask: (BrokerConnection) async throws -> Answer
    ) async throws -> Answer {
        let connection = try await anyConnection(for: purpose, turn: turn, by: deadline)
        return try await demotingOnFailure(connection, by: deadline, ask)
    }

    /// One attempt to ask the broker that takes changes.
    ///
    /// - Parameter turn: decides which broker names it.
    nonisolated func askController<Answer: Sendable>(
        turn: Int, by deadline: MonotonicTime, _ ask: (BrokerConnection) async throws -> Answer
    ) async throws -> Answer {
        _ = try await metadata(of: [], turn: turn, by: deadline)
        guard let controller = await brokers.controller else {
            return try await askAnyBroker(for: .administration, by: deadline, ask)
        }
        let connection = try await connection(to: controller, for: .administration, by: deadline)
        return try await demotingOnFailure(connection, by: deadline, ask)
    }

    /// After a failure that may pass, the other brokers are asked first.
    private nonisolated func demotingOnFailure<Answer: Sendable>(
        _ connection: BrokerConnection, by deadline: MonotonicTime,
        _ ask: (BrokerConnection) async throws -> Answer
    ) async throws -> Answer {
        do { return try await ask(connection) } catch let error as ClientError
            where error.isRetriable
        {
            // A new client has yet to learn of other brokers.
            if case .refused = error, await brokers.isEmpty {
                _ = try? await metadata(of: [], by: deadline)
            }
            await demote(connection.address)
            throw error
        }
    }

    func demote(_ address: String) { brokers.demote(address, now: clock.monotonic()) }

    /// A connection to whichever broker answers first, in the order of `BrokerDirectory.candidates`.
    /// Each has a share of the time, so that a dead one does not take it all.
    ///
    /// - Parameter turn: as for `BrokerDirectory.candidates(turn:now:)`.
    func anyConnection(for purpose: Purpose = .shared, turn: Int = 0, by deadline: MonotonicTime)
        async throws -> BrokerConnection
    {
        // Old descriptions look like any others, so time also moves the turn on. A short command
        // stays with one broker, and so never sees the cluster go back.
        let age = Int(clock.monotonic().milliseconds(since: startTime) / 30_000)
        let endpoints = brokers.candidates(turn: turn + age, now: clock.monotonic())
        var reasons: [String] = []
        var mayBeStarting = false
        var refusedLogin: ClientError?
        for (number, endpoint) in endpoints.enumerated() {
            let now = clock.monotonic()
            let share = deadline.milliseconds(since: now) / Int64(endpoints.count - number)
            do {
                return try await connection(
                    to: endpoint, for: purpose, by: now.adding(milliseconds: share))
            } catch let error as ClientError where error.isFailedLogin {
                demote(endpoint.description)
                hasRefusedLogin = !error.isRetriable
                if hasRefusedLogin { throw error }
                refusedLogin = error
            } catch {
                if Self.endsAttempts(error) { throw error }
                demote(endpoint.description)
                reasons.append("\(error)")
                if Self.isExpectedOfStartingBroker(error) { mayBeStarting = true }
            }
        }
        // A rebootstrap would not help, and would close the connections that are logged in.
        if let refusedLogin { throw refusedLogin }
        // Attempts that ran out of time say nothing about the brokers.
        if !brokers.isEmpty, clock.monotonic() < deadline {
            rebootstrap(because: "no known broker is reachable")
        }
        throw ClientError.noServer(
            reasons, wasReached: brokers.wasAnyReached,
            mayBeStarting: mayBeStarting && configuration.waitsForStart && !brokers.wasAnyReached)
    }
}
