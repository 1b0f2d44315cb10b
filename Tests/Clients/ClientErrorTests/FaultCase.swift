import ApusClient
import ApusPrimitives
import ApusWireProtocol

@testable import ApusSimulation

/// One program, one release and one fault, judged by the rule: the client never skips silently,
/// never waits silently, and never dies of something that passes.
struct FaultCase: CustomStringConvertible {
    let program: Program
    let release: Release
    let plan: ModelBroker.Plan

    var description: String { "\(program) on \(release): \(plan)" }

    private var isAdmin: Bool { if case .admin = program { true } else { false } }

    /// The row of the table that the case tests.
    var rowNumber: Int? {
        guard case .code(let code) = plan.fault else { return nil }
        return ErrorTable.rowNumber(for: code, from: isAdmin ? nil : plan.site.api)
    }

    private var reaction: Reaction {
        rowNumber.map { ErrorTable.rows[$0].reaction } ?? (plan.fault == .noBody ? .fail : .retry)
    }

    /// Returns how the rule is broken; nil if it is kept.
    func run() throws -> String? {
        let trial = try Trial(plan, release)
        let broker = trial.broker
        program.start(in: trial)
        trial.run(for: 30_000) { broker.firstHit != nil || program.isComplete(in: trial) }
        // Otherwise it strikes while the client closes, which only has to end in time.
        let isHit = broker.firstHit != nil
        trial.run(for: ModelBroker.lastingMilliseconds) { !broker.isFaulty }
        let silence = isHit && broker.isFaulty == false ? silentWait(trial) : nil
        let before = trial.results.count
        let hasFinished = trial.run(for: 40_000) {
            program.isComplete(in: trial) && (trial.results.isEmpty || trial.results.count > before)
        }
        guard trial.stop() else { return "it does not close" }
        if let damage = program.damage(in: trial) { return damage }
        if broker.firstHit == nil { return "the fault never struck" }
        // Each new connection tries every version of ApiVersions in turn.
        let isDescent = plan.site.api == .apiVersions && plan.fault == .error(.unsupportedVersion)
        if broker.hits > (isDescent ? 500 : 100) { return "it sends the request again at once" }
        if !hasFinished { return "it does not get on after the fault" }
        if !isHit { return nil }
        if case .admin(let call) = program { return judge(call, trial) }
        return silence ?? judgeErrors(trial)
    }

    /// At the end of a lasting fault.
    private func silentWait(_ trial: Trial) -> String? {
        guard plan.isLasting, !trial.process.hasEnded, trial.warnings.isEmpty,
            trial.results.allSatisfy({ $0.failure == nil }), reaction != .acknowledge
        else { return nil }
        // Each of these starts a rebalance that completes, and is an event.
        if plan.site.api == .heartbeat, plan.fault == .error(.rebalanceInProgress) {
            return trial.events.count { $0.kind == .rebalance } > 5 ? nil : "it rebalances silently"
        }
        // Many requests still do their work in spite of these.
        let isMild = plan.fault == .throttle || plan.fault == .empty
        let progress = max(Set(trial.handled).count, trial.results.count)
        if isMild && progress >= ModelLog.offsets.count - 1 { return nil }
        return trial.broker.hits > 1 || progress == 0 ? "it waits silently" : nil
    }

    /// Whether the fault ends the program although its row says otherwise, as the manual allows.
    private var isFinalHere: Bool {
        guard case .code(let number) = plan.fault else { return false }
        let code = ErrorCode(rawValue: number) ?? .unknownServerError
        // To a member that is joining, it means that the group is of another type.
        if code == .groupIdNotFound, reaction == .rejoin { return true }
        // Logins that are refused for `operationTimeout` are given up.
        if [.saslHandshake, .saslAuthenticate].contains(plan.site.api) { return plan.isLasting }
        // Transactions that are refused again and again are given up.
        guard case .transform = program else { return false }
        return plan.isLasting && !ErrorTable.reaction(to: code.rawValue, from: nil).retries
            && code != .unknownServerError
    }

    private func judgeErrors(_ trial: Trial) -> String? {
        let mustReport = [.fail, .fence, .split].contains(reaction)
        let mayEnd = mustReport || reaction == .resetOffset || isFinalHere
        if let error = trial.thrown {
            guard error is KafkaError else { return "it throws a \(type(of: error))" }
            return mayEnd ? nil : "it dies: \(error)"
        }
        let failures = trial.results.compactMap(\.failure)
        if let failure = failures.first, reaction.retries, !plan.isLasting {
            return "a record fails: \(failure)"
        }
        let isReported = !failures.isEmpty || !trial.warnings.isEmpty
        // The member goes on with the classic protocol.
        let fallsBack =
            plan.site.api == .consumerGroupHeartbeat && plan.fault == .error(.unsupportedVersion)
        return mustReport && !fallsBack && !isReported ? "the error is not reported" : nil
    }

    private func judge(_ call: AdminCall, _ trial: Trial) -> String? {
        var mustFail = plan.isLasting || !reaction.retries
        // These return a result for each partition, whatever it is.
        let isPerPartition = [.electLeaders, .alterPartitionReassignments].contains(call.api)
        var mayFail = mustFail || isPerPartition && plan.site.level == .part
        switch plan.fault {
        case .throttle: (mustFail, mayFail) = (false, false)
        case .empty:
            let hasParts = trial.broker.sites.contains { $0.api == call.api && $0.level == .part }
            // Before version 8, that is how a group without offsets looks.
            let isProper = call.api == .offsetFetch && release == .kafka24
            (mustFail, mayFail) = (plan.isLasting && hasParts && !isProper, true)
        case .code(let code) where call.answers.contains { $0.rawValue == code }:
            (mustFail, mayFail) = (false, true)
        // An operator has typed the name, so a missing topic is reported at once.
        case .error(.unknownTopicOrPartition): mayFail = true
        default: break
        }
        guard let error = trial.thrown else { return mustFail ? "it reports success" : nil }
        return mayFail ? nil : "it fails: \(error)"
    }
}

extension FaultCase {
    /// The sites that a program reaches when all is well; nil if the release cannot run it.
    static func sites(of program: Program, on release: Release) throws -> [Site]? {
        if case .admin(let call) = program, release.versions(of: call.api) == nil { return nil }
        let trial = try Trial(nil, release)
        program.start(in: trial)
        let hasFinished = trial.run(for: 30_000) { program.isComplete(in: trial) }
        trial.stop()
        if let error = trial.thrown {
            let kind = (KafkaError.wrapping(error) as? KafkaError)?.kind
            if kind == .unsupported, release != .newest { return nil }
            throw error
        }
        guard hasFinished, program.damage(in: trial) == nil else { throw Violation("\(program)") }
        let sites = trial.broker.sites.filter { program.tries($0.api) }
        // Before version 3, this response has no code for the whole request.
        return sites.filter { $0.api != .describeLogDirs || release == .newest }
    }

    static func all(of program: Program, on release: Release) throws -> [FaultCase] {
        var cases: [FaultCase] = []
        let sites = try sites(of: program, on: release) ?? []
        for site in sites {
            let isFirstLevel =
                site == sites.first { $0.api == site.api && $0.isLater == site.isLater }
            var faults = Fault.codes.map(Fault.code) + (isFirstLevel ? Fault.withoutCode : [])
            // For these, an empty response properly says that there is nothing for this member.
            if [.syncGroup, .shareFetch].contains(site.api) { faults.removeAll { $0 == .empty } }
            for fault in faults {
                cases += [false, true].map {
                    let plan = ModelBroker.Plan(site: site, fault: fault, isLasting: $0)
                    return FaultCase(program: program, release: release, plan: plan)
                }
            }
        }
        return cases
    }
}
