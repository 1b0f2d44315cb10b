import ApusPrimitives
import ApusWireProtocol

@testable import ApusReplication

/// Runs the `ReplicaMachine` of broker 1, for a partition on brokers 1 to 3, by a text.
///
/// A line that begins with `>` is a command. The indented lines after it are what the command has changed: first those of
/// the `facts` that differ, then the effects. Other lines are comments.
///
/// | Command | Meaning |
/// |---|---|
/// | `elect L epoch E in-sync 1,2,3` | the metadata has a new leader epoch |
/// | `in-sync 1,2` | the metadata has another in-sync set |
/// | `minimum N` | `min.insync.replicas`, 2 at first |
/// | `synced yes`, `synced no` | `acknowledge.after.flush`, yes at first |
/// | `note missing`, `note taken` | the leader's own note; none is needed at first |
/// | `gap-end N` | the next change of the metadata names a gap that ends at N |
/// | `ceiling N` | the next change of the metadata names this ceiling |
/// | `start [committed\|unflushed]` | the leader starts its epoch, and may have lost such records |
/// | `recovered`, `recovery-failed` | it has written what its recovery asks for, or could not |
/// | `sync`, `sync-ended E` | it starts a sync for readers if one is due; the sync of epoch E ends |
/// | `append N`, `flush N` | the leader's log, or its part on disk, ends at N |
/// | `fetch F N` | follower F says that its log ends at N |
/// | `hold for F [epoch E]` | the controller asks for a hold of 2 s, with F as the successor |
/// | `wait MS` | time passes |
/// | `retire` | the replica is reassigned to another broker |
///
/// A new input is a case of `perform`. A new state is a line of `facts`, and a new effect one of `effectNames`.
struct ReplicaScenario {
    private static let effectNames: [(ReplicaMachine.Effects, String)] = [
        (.endWaits, "ends waits"), (.drained, "answers the controller"),
        (.releaseHeld, "releases held writes"),
    ]

    private var machine = ReplicaMachine(
        node: BrokerID(1), leadership(.none, LeaderEpoch(0), inSync: [], PartitionEpoch(0)),
        minInSyncReplicas: 2, maxLag: 30_000)
    private var now = MonotonicTime(nanoseconds: 0)
    private var logEnd = Offset.zero
    private var flushedEnd = Offset.zero
    private var committed = Offset.zero
    private var isSynced = true
    private var note = EpochNote.unneeded
    private var gapEnd = Offset.zero
    private var ceiling = Offset.zero
    private var deadlines: [MonotonicTime] = []
    private var effects: ReplicaMachine.Effects = []
    private var output = ""

    /// Returns the text with the results that its commands have now.
    static func replay(_ text: String) -> String {
        var scenario = Self()
        for line in text.split(separator: "\n", omittingEmptySubsequences: false).dropLast()
        where !line.hasPrefix(" ") {
            scenario.output += line + "\n"
            if line.hasPrefix(">") { scenario.run(Command(line.dropFirst())) }
        }
        return scenario.output
    }

    /// What holds now. A fact is shown when it becomes true.
    private var facts: [String] {
        var facts = ["\(machine.phase)"]
        if let role = machine.role {
            facts.append("high watermark \(role.highWatermark)")
            if let proposal = role.openProposal { facts.append("proposes \(proposal.inSync)") }
            if let ceiling = role.openProposal?.recovery.ceiling, ceiling > .zero {
                facts.append("asks for the ceiling \(ceiling)")
            }
            if role.sync == .running { facts.append("syncs") }
            if let loss = role.recovery.openLoss {
                let hasFailed = role.recovery.phase == .failed(loss)
                facts.append(
                    "\(hasFailed ? "cannot" : "must") recover from a loss of \(loss) records")
            }
            if role.isGapDue { facts.append("the next record gets \(role.recovery.gapEnd)") }
        }
        switch machine.intake {
        case .open: facts.append("holds nothing")
        case .draining: facts.append("draining, waits for \(machine.followersDelayingHold)")
        case .drained: facts.append("drained")
        }
        return facts
    }

    private mutating func run(_ command: Command) {
        let before = facts
        perform(command)
        committed = machine.role?.highWatermark ?? committed
        let done = exchange(&effects, with: [])
        let lines =
            facts.filter { !before.contains($0) }
            + Self.effectNames.filter { done.contains($0.0) }.map(\.1)
        for line in lines { output += "  \(line)\n" }
    }

    private mutating func perform(_ command: Command) {
        switch command.words[0] {
        case "elect":
            publish(command.broker(1), LeaderEpoch(Int32(command[3])), inSync: command.brokers(5))
        case "in-sync":
            publish(machine.leadership.leader, machine.leadership.epoch, inSync: command.brokers(1))
        case "minimum": step(.minimumChanged(Int(command[1])))
        case "synced":
            isSynced = command.words[1] == "yes"
            step(.limitChanged(limit))
        case "note":
            note = command.words[1] == "taken" ? .taken : .missing
            step(.limitChanged(limit))
        case "ceiling": ceiling = Offset(command[1])
        case "gap-end": gapEnd = Offset(command[1])
        case "start": start(command)
        case "recovered": step(.recovered)
        case "recovery-failed": step(.recoveryFailed)
        case "sync": if !machine.startSyncIfDue() { output += "  starts none\n" }
        case "sync-ended": step(.syncEnded(LeaderEpoch(Int32(command[1]))))
        case "append":
            logEnd = Offset(command[1])
            let now = now
            _ = machine.appended(upTo: logEnd, at: now) { _, _ in true }
            _ = machine.proposeCeiling(at: now)
        case "flush":
            flushedEnd = Offset(command[1])
            step(.limitChanged(limit))
        case "fetch":
            let progress = LeaderRole.Progress(
                logEnd: Offset(command[2]), logStart: .zero, brokerEpoch: .none)
            effects = machine.fetched(by: command.broker(1), progress, at: now) { _, _ in true }
        case "hold": hold(command)
        case "wait":
            now = now.adding(milliseconds: command[1])
            for deadline in deadlines where deadline <= now { step(.holdExpired(deadline)) }
            deadlines.removeAll { [now] in $0 <= now }
        case "retire": step(.retired(isDeleted: false))
        default: output += "  unknown command\n"
        }
    }

    private var limit: ReadLimit {
        ReadLimit(flushedEnd: flushedEnd, isSynced: isSynced, note: note)
    }

    private mutating func start(_ command: Command) {
        let loss = command.words.dropFirst().first.map {
            $0 == "committed" ? LeaderRecovery.Loss.committed : .unflushed
        }
        let recovery = LeaderRecovery(
            logEnd: logEnd, loss: loss, lastGapEnd: gapEnd, ceiling: ceiling)
        step(
            .epochStarted(
                logEnd: logEnd, highWatermark: committed, limit: limit, recovery: recovery))
    }

    private mutating func step(_ event: ReplicaMachine.Event) {
        machine.step(event, at: now, mayJoin: { _, _ in true }, into: &effects)
    }

    private mutating func hold(_ command: Command) {
        let hold = Intake.Hold(
            epoch: command.words.count > 4
                ? LeaderEpoch(Int32(command[4])) : machine.leadership.epoch,
            deadline: now.adding(milliseconds: 2000), successor: command.broker(2),
            end: logEnd > .zero ? logEnd : nil)
        deadlines.append(hold.deadline)
        step(.holdRequested(hold))
    }

    private mutating func publish(_ leader: BrokerID, _ epoch: LeaderEpoch, inSync: [BrokerID]) {
        let change = PartitionEpoch(machine.leadership.assignment.partitionEpoch.rawValue + 1)
        var leadership = Self.leadership(leader, epoch, inSync: inSync, change)
        leadership.recovery.gapEnd = gapEnd
        leadership.recovery.ceiling = ceiling
        step(.metadataChanged(leadership))
    }

    private static func leadership(
        _ leader: BrokerID, _ epoch: LeaderEpoch, inSync: [BrokerID], _ change: PartitionEpoch
    ) -> Leadership {
        let assignment = LeaderRole.Assignment(
            replicas: [1, 2, 3].map { BrokerID($0) }, inSync: inSync, partitionEpoch: change)
        return Leadership(leader: leader, epoch: epoch, assignment: assignment, inSyncLimit: 3)
    }

    private struct Command {
        let words: [Substring]

        init(_ line: Substring) { words = line.split(separator: " ") }

        subscript(place: Int) -> Int64 { Int64(words[place])! }
        func broker(_ place: Int) -> BrokerID { BrokerID(Int32(self[place])) }
        func brokers(_ place: Int) -> [BrokerID] {
            words[place].split(separator: ",").map { BrokerID(Int32($0)!) }
        }
    }
}
