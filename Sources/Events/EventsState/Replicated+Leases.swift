internal import ApusEvents
internal import ApusPrimitives
internal import Synchronization

/// The right to do something that only one instance may do at a time.
///
/// A process can be paused between any two steps, and lose its lease without knowing. So whatever it changes must check
/// the `number`: `submit(_:under:)` does, and another system should refuse a number below the highest that it has seen.
public struct Lease: Sendable {
    let fence: Entry.Fence

    /// The fencing number. It is higher than that of every earlier lease of this state.
    public var number: Int64 { fence.number }
}

extension Replicated {
    /// Waits until this call alone has the lease of this name, runs `body`, and gives the lease up.
    ///
    /// The lease is renewed meanwhile. If that fails for `duration`, `body` is cancelled and this throws `fenced`. Others take a lease
    /// over when they have seen no renewal for that long, each by its own clock, so clocks need not agree on the time.
    public func withLease<Success: Sendable>(
        _ name: String, duration: Duration = .seconds(10),
        _ body: @escaping @Sendable (Lease) async throws -> Success
    ) async throws -> Success {
        guard duration >= .milliseconds(100) else {
            throw EventLogError(.invalidArgument, "a lease lasts 100 milliseconds or more")
        }
        let claim = LeaseClaim(
            instance: instance, name: try Name(checking: name, of: "a lease"),
            token: instance.runtime.world.random.next(), milliseconds: duration.wholeMilliseconds)
        let result: Result<Success, any Error>
        do {
            let lease = Lease(
                fence: Entry.Fence(lease: claim.name, number: try await claim.acquire()))
            result = await withThrowingTaskGroup { group in
                group.addTask { try await body(lease) }
                group.addTask { throw try await claim.renew(lease.number) }
                group.addTask { throw try await claim.expire() }
                defer { group.cancelAll() }
                return await group.nextResult() ?? .failure(CancellationError())
            }
        } catch {
            result = .failure(error)
        }
        await claim.release()
        return try result.get()
    }
}

/// One call of `withLease`.
private struct LeaseClaim<State: ReplicatedState>: Sendable {
    let instance: Instance<State>
    let name: Name
    let token: UInt64
    let milliseconds: Int64
    /// When the last successful claim began. No rival can have seen it earlier. nil until a claim has been sent.
    private let claimedAt = Watched<MonotonicTime?>(nil)

    init(instance: Instance<State>, name: Name, token: UInt64, milliseconds: Int64) {
        self.instance = instance
        self.name = name
        self.token = token
        self.milliseconds = milliseconds
    }

    private var runtime: EventRuntime { instance.runtime }
    /// A tenth is left for `body` to end, and for clocks that run at different speeds.
    private var millisecondsLeft: Int64 {
        claimedAt.value.map {
            milliseconds - milliseconds / 10 - runtime.now.milliseconds(since: $0)
        } ?? 0
    }

    /// Returns the fencing number.
    func acquire() async throws -> Int64 {
        var watched: (revision: Int64, since: MonotonicTime)?
        while true {
            if let failure = instance.progress.value.failure { throw failure }
            let grant = instance.machine.withLock { $0.ledger.leases[name] }
            if let grant, grant.revision != watched?.revision {
                watched = (grant.revision, runtime.now)
            }
            let silence = watched.map { runtime.now.milliseconds(since: $0.since) } ?? 0
            if grant.map({ $0.token == token || silence >= $0.milliseconds }) ?? true {
                let began = runtime.now
                claimedAt.update { $0 = began }
                if let number = try await claim(replacing: grant?.revision) ?? nil,
                    millisecondsLeft > 0
                {
                    return number
                }
            }
            try await runtime.sleep(milliseconds: min(milliseconds / 10, 100))
        }
    }

    /// Returns when the lease is lost.
    func renew(_ number: Int64) async throws -> EventLogError {
        while true {
            try await runtime.sleep(milliseconds: milliseconds / 5)
            let began = runtime.now
            guard let granted = try await claim(replacing: nil) else { continue }
            guard granted == number else { return lost("another instance has taken it") }
            claimedAt.update { $0 = began }
        }
    }

    /// Returns when the lease is lost.
    func expire() async throws -> EventLogError {
        while millisecondsLeft > 0 {
            try await runtime.sleep(milliseconds: min(millisecondsLeft, 1000))
        }
        return lost("it could not be renewed in time")
    }

    /// It is not cancelled with its caller. If it fails, others wait until the lease runs out.
    func release() async {
        guard claimedAt.value != nil else { return }
        let releasing = runtime.task {
            try await instance.call(
                .release(lease: name, token: token), within: min(milliseconds, 2000))
        }
        _ = await releasing.result
    }

    /// Returns the number, or no number if another has the lease; nil if the cluster has not responded.
    private func claim(replacing: Int64?) async throws -> Int64?? {
        do {
            let entry = Entry.claim(
                lease: name, token: token, milliseconds: milliseconds, replacing: replacing)
            guard case .claimed(let number) = try await instance.call(entry) else {
                preconditionFailure("a claim is decided or fails")
            }
            return .some(number)
        } catch let error as EventLogError
            where [.unavailable, .outcomeUnknown].contains(error.kind)
        {
            return nil
        }
    }

    private func lost(_ reason: String) -> EventLogError {
        EventLogError(.fenced, "the lease \(name) is lost: \(reason)")
    }
}
