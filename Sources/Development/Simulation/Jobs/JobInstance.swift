internal import ApusEvents

/// A machine that runs a generated job, in one process after the other. Its disk outlasts them.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class JobInstance: @unchecked Sendable {
    /// What is the same for all instances of a seed.
    struct Settings {
        let isNamed: Bool
        let hasStateDirectory: Bool
        /// Whether it runs the job `until: .end`, again and again.
        var stopsAtEnd: Bool
        let limits: EventRuntime.JobLimits
        var sabotage = Sabotage.none
    }

    let name: String
    /// The version that its next process runs.
    var version: JobPlan.Version
    /// They may change while it has no process.
    var settings: Settings
    /// Whether a node or the network has failed, so that a run may fail to start.
    var hasSeenOutage = false
    /// How many runs have begun, and the number of the last that has returned at the end of its input.
    private(set) var runs = (begun: 0, ended: 0)
    private(set) var process: ClientProcess?
    private var job: StreamJob?
    private var disk = SimulatedDisk()
    private let ledger: JobLedger
    private let scene: ClusterScene

    init(
        _ name: String, _ version: JobPlan.Version, _ settings: Settings, in scene: ClusterScene,
        ledger: JobLedger
    ) {
        self.ledger = ledger
        (self.name, self.version, self.settings, self.scene) = (name, version, settings, scene)
    }

    var isWaiting: Bool { job?.status.phase == .waiting }
    var isSettled: Bool {
        job == nil || isWaiting || job?.status.phase == .running || job?.status.commits != 0
    }
    var status: String { "\(name): \(job.map { "\($0.status)" } ?? "down")" }

    /// - Precondition: it has no process.
    func start(_ job: StreamJob, at site: any JobSite, seed: UInt64) {
        let process = ClientProcess(
            name, on: scene.fabric, judge: scene.judge, trace: scene.trace,
            seed: seed, disk: disk)
        (self.process, self.job) = (process, job)
        process.start { [weak self, settings, name] in
            try await site.lendLog(to: process, settings) { [weak self] log in
                var log = log
                if settings.isNamed { log.instance = name }
                if settings.hasStateDirectory { log.stateDirectory = "/state" }
                var completedRuns = 0
                while true {
                    self?.runs.begun += 1
                    do {
                        try await log.run(job, until: settings.stopsAtEnd ? .end : .cancelled)
                        self?.returned()
                        completedRuns += 1
                    } catch let error where self?.excuses(error) == true {
                        completedRuns = 0
                        process.note("runs the job again: \(error)")
                    }
                    // Each run joins and leaves the group. Without longer pauses, instances that have
                    // nothing to do might never give another one the time to load its state.
                    let longest = completedRuns < 15 ? 300 : 10_000
                    try await process.sleep(milliseconds: Int64(process.random.below(longest)))
                }
            }
        }
    }

    private func returned() {
        scene.judge.require(settings.stopsAtEnd || Task.isCancelled, "the job of \(name) returns")
        if !Task.isCancelled { runs.ended = runs.begun }
    }

    private func excuses(_ error: any Error) -> Bool {
        if error is GeneratedJob.Failure { return true }
        if let error = error as? EventLogError, ledger.admitsRefusal(error) { return true }
        let isOutage = (error as? EventLogError)?.kind == .unavailable && hasSeenOutage
        return scene.judge.excuse(.clientError, if: isOutage && !Task.isCancelled)
    }

    /// Cancels its task, and lets time pass until that has ended.
    func stop() throws(Violation) {
        guard let process else { return }
        process.stop()
        try scene.within(30_000, "\(process.name) ends after its cancellation") { process.hasEnded }
        kill(.processDeath)
    }

    /// Its process ends without any clean-up. After a loss of power its connections stay open.
    func kill(_ survival: Survival) {
        guard let process else { return }
        process.discard(isSilent: survival != .processDeath)
        let content = disk.state.after(survival)
        disk.release()
        (self.process, job, disk) = (nil, nil, SimulatedDisk(content))
    }
}
