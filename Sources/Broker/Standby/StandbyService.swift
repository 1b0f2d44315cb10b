internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
package import ApusWireProtocol

/// Runs this broker's tasks of a standby, as the metadata says. It starts none in a cluster that has no standby.
///
/// Callable from any thread.
package final class StandbyService: Sendable {
    /// What the tasks depend on. They are started again when it changes.
    private struct Duty: Equatable {
        let link: Bytes
        let isKeeper: Bool
    }

    private struct State {
        var duty: Duty?
        var task: Task<Void, Never>?
        /// nil unless this broker is the keeper.
        var findings: SharedFindings?
        var hasTasks = false
        var isStopped = false
    }

    private let site: Site
    private let tasks: TaskSet
    private let state = Guarded(State())

    package init(_ site: Site) {
        self.site = site
        tasks = TaskSet(on: site)
    }

    /// After each new view, by one thread at a time.
    package func metadataChanged() {
        let cluster = site.view.now
        guard let standby = cluster.image.standby else { return stopDuty() }
        let isKeeper = cluster.image.standbyKeeper == cluster.settings.nodeID
        guard standby.isCopying || standby.isStandby && isKeeper else { return stopDuty() }
        let duty = Duty(link: standby.link.encoded(version: 0), isKeeper: isKeeper)
        let (isSame, earlier) = state.withLock { ($0.duty == duty || $0.isStopped, $0.findings) }
        if isSame { return }
        stopDuty()
        var first = Findings(at: site.world.clock.wall())
        if let known = earlier?.withLock({ $0 }) {
            (first.sourceKind, first.currentTime) = (known.sourceKind, known.currentTime)
        }
        let findings = isKeeper ? SharedFindings(first) : nil
        let source = Source(standby.link, from: site)
        let task = tasks.start { [copies = standby.isCopying] in
            await Self.run(source, copies: copies, findings)
        }
        state.withLock {
            ($0.duty, $0.task, $0.findings, $0.hasTasks) = (duty, task, findings, true)
        }
    }

    private func stopDuty() {
        let task = state.withLock { state in
            (state.duty, state.findings) = (nil, nil)
            return state.task.take()
        }
        task?.cancel()
    }

    private static func run(_ source: Source, copies: Bool, _ findings: SharedFindings?) async {
        await withDiscardingTaskGroup { group in
            if copies { group.addTask { await SourceFetchers(source: source).run() } }
            guard let findings else { return }
            group.addTask {
                var keeper = PointKeeper(source, findings)
                await keeper.run()
            }
            guard copies else { return }
            group.addTask {
                var keeper = TopicKeeper(source, findings)
                await keeper.run()
            }
            group.addTask { await RightsKeeper(source: source, findings: findings).run() }
        }
        await source.close()
    }

    /// Calls `answer` once, from any thread.
    package func manage(
        _ request: ManageStandbyRequest, mayReadCredentials: Bool,
        _ answer: @escaping @Sendable (ManageStandbyResponse) -> Void
    ) {
        state.withLock { $0.hasTasks = true }
        let commands = StandbyCommands(site: site) { [self] in keeperStatus }
        let task = tasks.start {
            do {
                answer(try await commands.run(request, mayReadCredentials: mayReadCredentials))
            } catch {
                answer(.failure(error))
            }
        }
        if task == nil { answer(.failure(CancellationError())) }
    }

    /// nil unless this broker is the keeper.
    package var keeperStatus: ManageStandbyResponse? {
        guard let findings = state.withLock({ $0.findings })?.withLock({ $0 }) else { return nil }
        let image = site.image
        var status = ManageStandbyResponse(of: image)
        findings.describe(into: &status, image, now: site.world.clock.wall())
        return status
    }

    /// For the health check. Only the keeper has any.
    package var troubles: [BrokerTrouble] {
        let cluster = site.view.now
        if let standby = cluster.image.standby, standby.state == .handedOver,
            cluster.image.standbyKeeper == cluster.settings.nodeID
        {
            let sentence =
                "this cluster has handed over to cluster \(standby.link.peerClusterId), and refuses writes"
            return [BrokerTrouble(.standby, sentence)]
        }
        guard let status = keeperStatus else { return [] }
        let sentence = "this cluster is a standby of \(status.servers), and \(status.lagSentence)"
        return [BrokerTrouble(.standby, sentence)]
            + status.problems.map { BrokerTrouble(.standbyProblem, $0) }
    }

    /// Calls `done` when the loops may be shut down.
    package func stop(_ done: @escaping @Sendable () -> Void) {
        let hasTasks = state.withLock { state in
            state.isStopped = true
            return state.hasTasks
        }
        guard hasTasks else { return done() }
        Task(executorPreference: site) { [self] in
            await tasks.close()
            stopDuty()
            done()
        }
    }
}

extension ManageStandbyResponse {
    /// A client repeats a request that has met a change of state, a lost controller or a stop.
    fileprivate static func failure(_ error: any Error) -> Self {
        let code = (error as? Refusal)?.code
        let mayPass =
            error is CancellationError || code == .invalidUpdateVersion || code == .requestTimedOut
        let refusal = Refusal(mayPass ? .requestTimedOut : .invalidRequest, sentence(error))
        return .with { ($0.errorCode, $0.errorMessage) = (refusal.code.rawValue, refusal.message) }
    }
}
