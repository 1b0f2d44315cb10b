import ApusHealing
import ApusPrimitives

/// Plays a text scenario on the machine of broker 1, as its drivers would. Brokers 2 and 3 are the other voters, and follow
/// one partition that it leads and that is written all the time.
///
/// A line that starts with `>` is a command. Indented lines are what the verdict has become, and are written again.
///
///     run SECONDS                     disk|loop|echo|pauses|round-trip MILLISECONDS     minimum COUNT
///     set|unset FLAG                  peer ID well|silent|refuses|lost|kafka|waits|idle|stalls
///     follower ID fetches|stops|receives                                     leader ID responds|stops
///
/// The flags are `full`, `no-descriptors`, `stuck-lane`, `hung-sync`, `slow-frames`, `failing-echoes`, `no-controller`, `needed` (no
/// partition can do without this broker), `asked` (a peer wants to compare echoes) and `refusals` (the controller refuses offers).
struct HealingScenario {
    private var machine = HealingMachine()
    private var seconds = 0
    private var flags: Set<Substring> = []
    private var numbers: [Substring: Int64] = ["minimum": 2]
    private var states: [Substring: [BrokerID: Substring]] = [:]
    private var probes: [Substring: (wait: ProbeWait, end: Int64)] = [:]
    private var stuckTicks = 0
    private var inSync = others
    private var wereEchoesWanted = false
    private var isLeading = true
    private var shown: [String] = []
    private var output = ""

    private static let others = [BrokerID(2), BrokerID(3)]

    static func replay(_ text: String) -> String {
        var scenario = Self()
        for line in text.split(separator: "\n", omittingEmptySubsequences: false).dropLast()
        where !line.hasPrefix(" ") {
            scenario.output += line + "\n"
            if line.hasPrefix(">") { scenario.perform(line.dropFirst().split(separator: " ")) }
        }
        return scenario.output
    }

    private mutating func perform(_ words: [Substring]) {
        switch words[0] {
        case "run": for _ in 0..<Int(words[1])! { tick() }
        case "set": flags.insert(words[1])
        case "unset": flags.remove(words[1])
        case "peer", "follower", "leader":
            states[words[0], default: [:]][BrokerID(Int32(words[1])!)] = words[2]
        case "disk", "loop", "echo", "pauses", "round-trip", "minimum":
            numbers[words[0]] = Int64(words[1])!
            // A probe that is under way ends no later than a new one would.
            let end = min(probes[words[0]]?.end ?? 0, now + Int64(words[1])!)
            probes[words[0]]?.end = end
        default: say("unknown command")
        }
    }

    private var now: Int64 { 1000 * Int64(seconds) }
    private var verdict: HealingVerdict { machine.verdict }

    private mutating func say(_ text: String) { output += "  \(seconds) s: \(text)\n" }

    private mutating func tick() {
        seconds += 1
        tickWork()
        machine.step(.contactTick(hasPeers: true))
        let isKnown = !flags.contains("no-controller")
        machine.step(.controller(isKnown: isKnown, isHeard: isKnown, isAcknowledged: false))
        if verdict.needsContactSurvey { machine.step(.contactSurvey(reports)) }
        for id in Self.others {
            let state = states["follower"]?[id] ?? "fetches"
            if state != "stops" {
                machine.step(state == "fetches" ? .fetch(by: id) : .receiving(id))
            }
            machine.step(
                .leaderTick(id, fetcher: 0, hasResponded: states["leader"]?[id] != "stops"))
        }
        machine.step(
            .followerTick(expected: isLeading ? Set(Self.others) : [], inSync: Set(inSync)))
        let current = statements
        for text in shown where !current.contains(text) { say("no longer: \(text)") }
        for text in current where !shown.contains(text) { say(text) }
        shown = current
        if isLeading { lead() }
    }

    // MARK: The broker's own work

    private mutating func age(_ name: Substring) -> ProbeWait {
        var (wait, end) = probes[name] ?? (ProbeWait(), 0)
        if end < now { wait.end(at: MonotonicTime(nanoseconds: 0).adding(milliseconds: end)) }
        wait.tick()
        probes[name] = (wait, end)
        return wait
    }

    private mutating func begin(_ name: Substring) {
        guard probes[name]?.wait.isRunning == false else { return }
        let time = MonotonicTime(nanoseconds: 0).adding(milliseconds: now)
        let end = now + (numbers[name] ?? 5)
        probes[name]?.wait.begin(at: time)
        probes[name]?.end = end
    }

    private mutating func tickWork() {
        var facts = DirectoryFacts()
        facts.holdsMetadataLog = true
        facts.isFull = flags.contains("full")
        facts.lacksDescriptors = flags.contains("no-descriptors")
        facts.oldestSync = flags.contains("hung-sync") ? 1 : nil
        machine.step(.directories([facts]))
        stuckTicks = flags.contains("stuck-lane") ? stuckTicks + 1 : 0
        var waits = WorkWaits()
        waits.disks = [age("disk")]
        waits.loop = age("loop")
        waits.echo = age("echo")
        waits.roundTripMilliseconds =
            flags.contains("failing-echoes") ? nil : numbers["round-trip"] ?? 1
        waits.hasSlowFrames = flags.contains("slow-frames")
        waits.stalledTicks = stuckTicks
        waits.lateMilliseconds = numbers["pauses"] ?? 0
        machine.step(.workTick(waits))
        begin("disk")
        begin("loop")
        if verdict.work.link.needsEcho {
            say("times an echo")
            begin("echo")
        }
        if verdict.work.needsSurvey {
            machine.step(
                .workSurvey(
                    reports, (Self.others, 2, true), askedAtTicks: verdict.work.longestTicks))
        }
        wereEchoesWanted = verdict.work.link.wantsEchoes
        if flags.contains("asked") { machine.step(.echoWanted) }
        let hasLeft = !verdict.work.withdrawal.unwritable.isEmpty && !flags.contains("needed")
        machine.step(
            .standing(
                isFenced: hasLeft && verdict.work.wantsFence, hasLeft: hasLeft,
                isReplaceable: hasLeft))
    }

    private var reports: PeerReports {
        var reports = PeerReports()
        for id in Self.others {
            let state = states["peer"]?[id] ?? "well"
            if state != "refuses" { reports.allRefused = false }
            // A peer times an echo when it is asked to.
            if wereEchoesWanted, state == "well" || state == "stalls" { reports.echoes[id] = 5 }
            if wereEchoesWanted, state == "waits" {
                reports.echoes[id] = verdict.work.link.echoMilliseconds
            }
            switch state {
            case "silent", "refuses": reports.silent.append(id)
            case "kafka": reports.peers.append((id, 0, nil, false))
            case "stalls": reports.peers.append((id, 9, 1000, true))
            case "waits":
                reports.peers.append(
                    (id, verdict.work.waitSeconds, verdict.work.meanWaitMilliseconds, true))
            default: reports.peers.append((id, 0, 5, state != "lost"))
            }
        }
        return reports
    }

    // MARK: The partition

    private mutating func lead() {
        let fetching = Self.others.filter { states["follower"]?[$0] ?? "fetches" == "fetches" }
        var facts = LedPartitionFacts()
        facts.minimum = Int(numbers["minimum"]!)
        for id in fetching
        where !inSync.contains(id) && (verdict.welcomes(id) || inSync.count + 1 < facts.minimum) {
            inSync.append(id)
            say("\(id) joins")
        }
        facts.inSync = inSync
        facts.outOfSync = Self.others.filter { !inSync.contains($0) }
        facts.areCommitsHeldUp = !inSync.allSatisfy(fetching.contains)
        let id = TopicPartition(topic: "t", partition: PartitionIndex(0))
        let action = machine.action(for: id, facts, canOffer: true)
        if !action.offer.isEmpty {
            say("offers the partition")
            isLeading = flags.contains("refusals")
        }
        let leaving = inSync.filter(action.evict.contains)
        guard !leaving.isEmpty, 1 + inSync.count - leaving.count >= facts.minimum else { return }
        say("evicts \(leaving.sorted())")
        inSync.removeAll(where: leaving.contains)
    }

    private var statements: [String] {
        let work = verdict.work
        let own: [(Bool, String)] = [
            (work.trouble(of: 0) != nil, "its replicas leave (\(work.trouble(of: 0) ?? .hangs))"),
            (!work.withdrawal.slow.isEmpty, "its synced replicas leave"),
            (work.directories[0].isDueForRoomCheck, "checks for room"),
            (work.directories[0].hungSyncSeconds != nil, "reports a hung sync"),
            (work.reasonToResign != nil, "resigns as the active controller"),
            (work.link.wantsEchoes, "asks its peers for echoes"),
            (verdict.wantsFence, "asks to be fenced"),
            (work.shedsClients, "has disconnected its clients once"),
            (work.shedsClientsAgain, "has disconnected them again"),
            (verdict.isSelfFenced, "sends writers elsewhere"),
            (verdict.movesReaders, "sends waiting readers elsewhere"),
        ]
        let links = Self.others.flatMap { id in
            [
                (verdict.followers.silent.contains(id), "\(id) is silent"),
                (
                    verdict.followers.overdue.subtracting(verdict.followers.silent).contains(id),
                    "\(id) trails"
                ),
                (verdict.followers.onProbation.contains(id), "\(id) is on probation"),
                (verdict.brokenLinks.contains(id), "reports that it cannot reach \(id)"),
            ]
        }
        return (own + links).filter(\.0).map(\.1)
    }
}
