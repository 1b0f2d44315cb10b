import ApusJSONText
import ApusPrimitives
import ApusSchemas

@testable import ApusGateway

/// Three instances that write to one model log at once. They crash and are fenced, their requests and
/// responses are lost or late, a deposed leader gives them an old end, and the log is compacted.
struct ModelRun {
    enum Invariant: Sendable {
        /// An acknowledged id means one schema for ever.
        case oneSchemaForAnID
        /// Every accepted version was checked against its true predecessors.
        case checkedVersions
        /// Any compaction of the log replays to the same state.
        case compaction
    }

    /// A mistake that a driver could make.
    enum Flaw: Sendable {
        /// Takes a commit without a response for a success.
        case trustsCommits
        /// Does not read up to its own records before it commits.
        case skipsVerification
        /// Leaves out the record of the highest ids.
        case dropsHighestIDs
    }

    private struct Instance {
        var replica = LogReplica()
        var round: (machine: WriteRound, step: WriteRound.Step, changes: [Change])?
        var epoch = -1
    }

    private let dice: Dice
    private let flaw: Flaw?
    private let rules: RegistryRules
    private var log = ModelLog()
    private var instances = [Instance(), Instance(), Instance()]
    private var lateCommits: [Int] = []
    private var now = MonotonicTime(nanoseconds: 0)
    private var acknowledged: [(subject: Subject, version: StoredVersion)] = []
    private(set) var broken: Set<Invariant> = []
    private(set) var retries = 0

    var registrations: Int { acknowledged.count }

    init(seed: UInt64, flaw: Flaw?, parser: any SchemaParser) {
        (dice, self.flaw, rules) = (Dice(seed: seed), flaw, RegistryRules(parser: parser))
        for _ in 0..<300 { step() }
        checkHistory()
        checkCompaction()
    }

    private mutating func step() {
        now = now.adding(milliseconds: 10)
        if dice.chance(8), let epoch = lateCommits.popLast() {
            _ = log.finish(epoch, commits: true)
        }
        if dice.chance(20) {
            // A tombstone stays until those who are reading have passed it.
            let expired = instances.map(\.replica.position).filter { $0 > 0 }.min() ?? .max
            log.compact(before: log.stableEnd - Int64(dice.below(4)), expired: expired)
        }
        let index = dice.below(instances.count)
        var instance = dice.chance(60) ? Instance() : instances[index]
        // Several steps in a row, so that some transactions get through.
        for _ in 0...dice.below(5) { advance(&instance) }
        instances[index] = instance
    }

    private mutating func advance(_ instance: inout Instance) {
        guard var (machine, step, changes) = instance.round else {
            log.read(into: &instance.replica, upTo: log.stableEnd - Int64(dice.below(3)))
            let changes = (0...dice.below(3)).map { _ in randomChange() }
            var draft = Draft(instance.replica.state, rules: rules)
            for change in changes { draft.decide(change) }
            var machine = WriteRound(
                changes, first: draft, on: instance.replica,
                deadline: now.adding(milliseconds: 1000), random: dice)
            let step = machine.start()
            instance.round = (machine, step, changes)
            return
        }
        if case .answer(let outcomes) = step {
            for case (.register(let submission), .success(.registered(let version))) in zip(
                changes, outcomes)
            {
                acknowledged.append((submission.subject, version))
            }
            retries += machine.retries
            (instance.round, changes) = (nil, [])
            return
        }
        step = machine.receive(perform(step, &instance), now: now)
        instance.round = (machine, step, changes)
    }

    private mutating func perform(_ step: WriteRound.Step, _ instance: inout Instance)
        -> WriteRound.Event
    {
        let (isLost, failed) = (dice.chance(12), WriteRound.Event.interrupted("lost"))
        switch step {
        case .catchUp:
            if !dice.chance(4) { log.read(into: &instance.replica) }
            return isLost ? failed : .read(instance.replica)
        case .read(let position):
            var forged = instance.replica
            forged.position = position
            if flaw == .skipsVerification, log.stableEnd == position { return .read(forged) }
            log.read(into: &instance.replica)
            return instance.replica.position >= position ? .read(instance.replica) : failed
        case .takeEpoch:
            instance.epoch = log.takeEpoch()
            return isLost ? failed : .done
        case .write(var records):
            if flaw == .dropsHighestIDs { records.removeAll { $0.key == RecordKey.noop.bytes } }
            guard let offsets = log.write(records, epoch: instance.epoch), !isLost else {
                return failed
            }
            return .written(offsets: offsets)
        case .commit:
            if dice.chance(6) {
                lateCommits.append(instance.epoch)
            } else if log.finish(instance.epoch, commits: true), !isLost {
                return .done
            }
            return flaw == .trustsCommits ? .done : failed
        case .abort:
            if !isLost { _ = log.finish(instance.epoch, commits: false) }
            return .done
        case .pause, .answer: return .done
        }
    }

    private func randomChange() -> Change {
        let subject = Subject(["a", "b", ":.c:a"][dice.below(3)])
        switch dice.below(10) {
        case 0, 1: return .deleteSubject(subject, isPermanent: dice.chance(2))
        case 2, 3: return .deleteVersion(subject, nil, isPermanent: dice.chance(2))
        case 4:
            let level = ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE"][dice.below(3)]
            return .configure(subject, ["compatibilityLevel": .string(level)])
        default:
            let symbols = "A" + "BCDEF".filter { _ in dice.chance(2) }
            return .register(
                Submission(
                    subject: subject, source: SchemaSource(type: .avro, text: avroEnum(symbols))))
        }
    }

    // MARK: Invariants

    /// Goes through the committed records with rules of its own, which know only these schemas.
    private mutating func checkHistory() {
        var texts: [SchemaID: String] = [:]
        var live: [Subject: [Int32: Set<JSONValue>]] = [:]
        var levels: [Subject: String] = [:]
        for record in log.history {
            let value = record.value.flatMap { try? JSONValue($0) }
            switch (try? JSONValue(record.key)).flatMap({ RecordKey($0) }) {
            case .config(let subject)?: levels[subject] = value?["compatibilityLevel"]?.text
            case .schema(let key)?:
                guard let text = value?["schema"]?.text, let number = value?["id"]?.index,
                    value?["deleted"]?.flag == false
                else {
                    live[key.subject]?[key.number] = nil
                    continue
                }
                let id = SchemaID(number, near: key.subject)
                if texts.updateValue(text, forKey: id) ?? text != text {
                    broken.insert(.oneSchemaForAnID)
                }
                let symbols = Set((try? JSONValue(parsing: text))?["symbols"]?.elements ?? [])
                let earlier = (live[key.subject] ?? [:]).sorted { $0.key < $1.key }
                let count =
                    ["NONE": 0, "BACKWARD_TRANSITIVE": Int.max][levels[key.subject] ?? ""] ?? 1
                let isChecked = earlier.suffix(count).allSatisfy {
                    symbols.isSuperset(of: $0.value)
                }
                if !isChecked || earlier.last?.key ?? 0 >= key.number {
                    broken.insert(.checkedVersions)
                }
                live[key.subject, default: [:]][key.number] = symbols
            default: break
            }
        }
        for (subject, version) in acknowledged
        where texts[SchemaID(version.id, near: subject)] != version.schema.text {
            broken.insert(.oneSchemaForAnID)
        }
    }

    private mutating func checkCompaction() {
        var whole = RegistryState()
        for record in log.history { _ = whole.replay(record, at: nil) }
        var replicas = instances.map(\.replica) + [LogReplica()]
        for place in replicas.indices { log.read(into: &replicas[place]) }
        log.compact(before: .max, expired: .max)
        replicas.append(LogReplica())
        log.read(into: &replicas[replicas.count - 1])
        let expected = whole.summary
        if replicas.contains(where: { $0.state.summary != expected })
            || ReplayCheck.brokenInvariant(of: whole) != nil
        {
            broken.insert(.compaction)
        }
    }
}
