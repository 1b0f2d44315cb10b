package import ApusLogEngine
internal import ApusNetworking
package import ApusPrimitives
package import ApusWireProtocol

/// Decides whether a slice may be sent, and checks in the background the slices that the log does not trust.
///
/// States of such a slice: *checking*; *repairing*, while `DamageWatch` asks other replicas; *failed*, for a
/// second, after which the next fetch begins again. A slice that passes is trusted by the log and forgotten
/// here. Every change of state wakes the fetches that wait for the partition.
///
/// Callable from any thread. Bound: 10,000 slices; a fetch for another one gets no records for now.
package final class ReadChecks: Sendable {
    package enum Verdict {
        case send
        /// The fetch is to wait: it will be woken shortly.
        case checking
        /// Only so many bytes come before damage. With none, the fetch waits as at the log's end.
        case sendOnly(Int)
        case refuse(Refusal)
    }

    private struct Request: Hashable, Sendable {
        let partition: Partition
        let offset: Offset
        let byteCount: Int

        static func == (left: Self, right: Self) -> Bool {
            left.partition === right.partition && left.offset == right.offset
        }
        func hash(into hasher: inout Hasher) {
            hasher.combine(ObjectIdentifier(partition))
            hasher.combine(offset)
        }
    }
    private enum Phase {
        case checking
        case repairing
        case failed(Refusal, until: MonotonicTime)
    }
    private struct Job: Sendable {
        let request: Request
        /// The damage whose repair has just been tried.
        let tried: DamagedPlace?
        /// Stored, because the replica may move to another disk while the job runs.
        let disk: String

        init(_ request: Request, tried: DamagedPlace? = nil) {
            self.request = request
            self.tried = tried
            disk = request.partition.currentLog.rootPath
        }
    }
    private struct State {
        var phases: [Request: Phase] = [:]
        var jobs = DiskQueues<Job>(width: ReadChecks.width)
    }

    private static let limit = 10_000
    /// Half of the lane, which coordinators need for loading.
    private static let width = 2
    private static let retryMilliseconds: Int64 = 1000

    private let damage: DamageWatch
    private let world: World
    private let state = Guarded(State())

    package init(damage: DamageWatch, world: World) {
        self.damage = damage
        self.world = world
    }

    // MARK: For fetches

    /// Takes no lock and makes no system call for records that were appended a moment ago.
    package func verdict(on slice: LogSlice, of partition: Partition) -> Verdict {
        let trusted = trustedCount(of: slice, in: partition)
        if trusted >= slice.count { return .send }
        let request = Request(
            partition: partition, offset: slice.startOffset, byteCount: slice.count)
        switch begin(request) {
        case .checking: return .checking
        case .failed(let refusal, _) where trusted == 0: return .refuse(refusal)
        case .repairing, .failed, nil: return .sendOnly(trusted)
        }
    }

    /// Checks what a reader was last sent, if it now asks for that offset or an earlier one: it may have
    /// found damage. Returns whether slices that were found before this call are out of date.
    ///
    /// - Parameter offset: nil for an offset that is out of range.
    @discardableResult
    package func checkLastSent(
        of partition: Partition, to reader: SentPlaces.Reader, asking offset: Offset?
    ) -> Bool {
        guard let sent = partition.sent.takeSuspect(of: reader, asking: offset, world.clock) else {
            return false
        }
        check(partition, from: sent.offset, byteCount: sent.byteCount)
        return true
    }

    /// Withholds these records until they have been checked.
    package func check(_ partition: Partition, from offset: Offset, byteCount: Int) {
        // The check reports a log that cannot be read.
        try? partition.currentLog.distrust(from: offset, byteCount: byteCount)
        _ = begin(Request(partition: partition, offset: offset, byteCount: byteCount))
    }

    private func trustedCount(of slice: LogSlice, in partition: Partition) -> Int {
        guard let range = slice.trust.probe, let file = slice.region?.file,
            let found = FileRegion(file: file, position: range.lowerBound, count: range.count)
                .probe()
        else { return slice.trust.byteCount }
        let probe = FileProbe(modified: found.modified, isCached: found.isCached)
        return (try? partition.currentLog.noteProbe(probe, for: slice)) ?? 0
    }

    // MARK: Checking

    /// Starts a check unless the slice has a state already. Returns its state; nil at the bound.
    private func begin(_ request: Request) -> Phase? {
        let (now, job) = (world.clock.monotonic(), Job(request))
        let phase = state.withLock { state -> Phase? in
            switch state.phases[request] {
            case .failed(_, let end) where end <= now: break
            case let phase?: return phase
            case nil: if state.phases.count >= Self.limit { return nil }
            }
            state.phases[request] = .checking
            state.jobs.append(job, for: job.disk)
            return .checking
        }
        startNext()
        return phase
    }

    private func startNext() {
        guard let job = state.withLock({ $0.jobs.startNext() }) else { return }
        let isTaken = world.background.submit(to: .loading) { [self] in
            run(job)
            state.withLock { $0.jobs.finish(on: job.disk) }
            startNext()
        }
        if isTaken { return }
        // The next fetch tries again.
        state.withLock { state in
            state.jobs.finish(on: job.disk)
            state.jobs.append(job, for: job.disk)
        }
    }

    private func run(_ job: Job) {
        let (request, partition) = (job.request, job.request.partition)
        let log = partition.currentLog
        do throws(LogError) {
            let found = try log.verify(from: request.offset, byteCount: request.byteCount)
            guard let found else { return set(nil, of: request) }
            if found.file != job.tried?.file || found.position != job.tried?.position {
                return repair(found, for: request)
            }
            // A leader epoch that nobody can correct does not withhold records that are otherwise intact.
            let left = try log.verify(
                from: request.offset, byteCount: request.byteCount, checksEpochs: false)
            guard let left else { return set(nil, of: request) }
            // Clients retry a storage error, and another replica may be able to help by then.
            let code: ErrorCode =
                partition.otherReplicas.isEmpty ? .corruptMessage : .kafkaStorageError
            fail(request, Refusal(code, "\(left) is damaged: \(left.reason)"))
        } catch {
            fail(request, Refusal(error))
        }
    }

    private func repair(_ place: DamagedPlace, for request: Request) {
        set(.repairing, of: request)
        damage.repair(request.partition, at: place.offset) { [self] in
            let job = Job(request, tried: place)
            state.withLock { $0.jobs.append(job, for: job.disk) }
            startNext()
        }
    }

    private func fail(_ request: Request, _ refusal: Refusal) {
        let end = world.clock.monotonic().adding(milliseconds: Self.retryMilliseconds)
        set(.failed(refusal, until: end), of: request)
        damage.scope.execute { [self] in
            damage.scope.schedule(at: end) { [self] in
                state.withLock { state in
                    guard case .failed(_, end)? = state.phases[request] else { return }
                    state.phases[request] = nil
                }
            }
        }
    }

    private func set(_ phase: Phase?, of request: Request) {
        state.withLock { $0.phases[request] = phase }
        request.partition.wakeAll()
    }
}
