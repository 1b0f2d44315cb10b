internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

// The loop's side of a consumer. Taking a buffered record costs one lock, and neither allocates nor
// suspends.

extension ConsumerDriver {
    /// nil at the end.
    nonisolated(nonsending) func nextRecord() async throws -> RawRecord? {
        while true {
            try Task.checkCancellation()
            var needsAdvance = false
            var next = Next.end
            let record: RawRecord? = state.withLock { state in
                do throws(ConsumerFailure) {
                    try state.machine.ask(needsAdvance: &needsAdvance)
                    if let record = try state.machine.fetcher.take(needsAdvance: &needsAdvance) {
                        state.handedOut += 1
                        return record
                    }
                    next = Self.park(&state)
                } catch {
                    next = .fail(error)
                }
                return nil
            }
            if needsAdvance { step { _, _ in } }
            if let record { return record }
            try prepareNextRecord()
            guard try await follow(next, until: nil) else { return nil }
        }
    }

    /// nil at the end. Empty at `deadline`, after a rebalance, or when a partition reaches its end.
    nonisolated(nonsending) func nextBatch(
        limit: Int, until deadline: MonotonicTime?
    ) async throws -> [RawRecord]? {
        while true {
            try Task.checkCancellation()
            let isLate = deadline.map { cluster.clock.monotonic() >= $0 } ?? false
            var needsAdvance = false
            var next = Next.end
            let records: [RawRecord]? = state.withLock { state in
                do throws(ConsumerFailure) {
                    try state.machine.ask(needsAdvance: &needsAdvance)
                    let records = try state.machine.takeBatch(
                        limit: limit, needsAdvance: &needsAdvance)
                    let isDue =
                        isLate || state.milestones != state.machine.milestones
                        || state.machine.needsLoopCommit
                    state.milestones = state.machine.milestones
                    state.handedOut += records.count
                    if !records.isEmpty || isDue && !state.machine.isAtEnd { return records }
                    next = Self.park(&state)
                } catch {
                    next = .fail(error)
                }
                return nil
            }
            if needsAdvance { step { _, _ in } }
            if records?.isEmpty != false { try prepareNextRecord() }
            if let records { return records }
            guard try await follow(next, until: deadline) else { return nil }
        }
    }

    /// What the loop does when it gets no record.
    private enum Next {
        case end
        case wait(Promise<Void>)
        case fail(ConsumerFailure)
    }

    private static func park(_ state: inout State) -> Next {
        if state.machine.isAtEnd { return .end }
        let news = state.news ?? Promise()
        (state.news, state.milestones) = (news, state.machine.milestones)
        state.machine.isLoopWaiting = true
        return .wait(news)
    }

    /// Returns false at the end.
    private nonisolated(nonsending) func follow(
        _ next: Next, until deadline: MonotonicTime?
    ) async throws -> Bool {
        switch next {
        case .end: return false
        case .fail(let failure): throw KafkaError(await explained(failure))
        case .wait(let news):
            do {
                if let deadline {
                    try await cluster.timers.wait(for: news, until: deadline)
                } else {
                    try await news.value
                }
                return true
            } catch {
                state.withLock { $0.machine.isLoopWaiting = false }
                throw KafkaError.wrapping(error)
            }
        }
    }

    /// A fetch response does not say which offsets there are, so the leader is asked.
    private func explained(_ failure: ConsumerFailure) async -> ConsumerFailure {
        guard case .outOfRange(let partition, let offset) = failure else { return failure }
        let admin = Admin(cluster)
        guard
            let start = try? await admin.offsets(of: [partition], at: .earliest)[partition]?.get(),
            let end = try? await admin.offsets(of: [partition], at: .latest)[partition]?.get()
        else { return failure }
        let reason =
            "there is no offset \(offset): the partition begins at \(start) and ends at \(end)"
        return .other(.refused(.offsetOutOfRange, "partition \(partition)", reason: reason))
    }

    // MARK: The program's other calls

    /// Steps the machine with a call that it may refuse.
    func perform(
        _ call: (inout ConsumerMachine, MonotonicTime) throws(ConsumerFailure) -> Void
    ) throws {
        var failure: ConsumerFailure?
        step { state, now in
            do throws(ConsumerFailure) { try call(&state.machine, now) } catch { failure = error }
        }
        if let failure { throw KafkaError(failure) }
    }

    /// Waits for the coordinator. Cancellation ends the wait, not the commit.
    ///
    /// - Parameter offsets: called under the lock.
    func commit(
        lease: Int? = nil, _ offsets: @Sendable (ConsumerMachine) -> [TopicPartition: GroupOffset]
    ) async throws {
        let ended = Promise<ConsumerFailure?>()
        step { state, now in
            state.nextCommit += 1
            let (number, offsets) = (state.nextCommit, offsets(state.machine))
            do throws(ConsumerFailure) {
                try state.machine.commit(offsets, lease: lease, waiter: number, now: now)
                state.commits[number] = ended
            } catch {
                ended.finish(.success(error))
            }
        }
        if let failure = try await ended.value { throw KafkaError(failure) }
    }
}

extension KafkaError {
    init(_ failure: ConsumerFailure) {
        switch failure {
        case .outOfRange(let partition, let offset):
            let reason = "there is no offset \(offset)"
            self.init(.other(.refused(.offsetOutOfRange, "partition \(partition)", reason: reason)))
        case .noCommittedOffset(let partition):
            self.init(.notFound, "the group has no offset for partition \(partition), and no start")
        case .notAssigned(let partition):
            self.init(.notAssigned, "partition \(partition) is not assigned to this consumer")
        case .rebalanced(let error):
            self.init(
                .notAssigned, "the group has gone on without this member",
                code: error.flatMap { KafkaError($0).code })
        case .damaged(let error): self.init(.malformedResponse, error.description)
        case .other(let error):
            self.init(error)
            cause = error
        }
    }
}
