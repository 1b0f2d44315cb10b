internal import ApusPrimitives

/// The rounds of a node that has no cluster yet. Each function returns the round's writes.
extension MeetingMachine {
    /// So many nodes found a cluster together. If fewer are there, one does it alone: two voters would
    /// depend on each other from the start.
    private static let founderCount = 3
    /// Milliseconds for which a controller's answer counts.
    private static let answerLifetime: Int64 = 3000
    /// Controllers that are asked in a round.
    private static let askLimit = 16

    mutating func act(on survey: Survey) -> [ZooKeeperRequest] {
        if question == nil, own.clusterID == nil { return [] }
        if let path = survey.traceOfKafka {
            // Kafka adopts the id in a record that Apus left, so the record alone proves nothing.
            if survey.record == nil || path == paths.controllerEpoch {
                object(
                    "ZooKeeper at \(settings.name) holds the state of a Kafka cluster (\(path)), which Apus "
                        + "cannot take over, and nothing was changed there. To keep that cluster, "
                        + "\(Self.migrationAdvice). For a new one, add an unused chroot to zookeeper.connect"
                )
                return []
            }
            log(
                .warn,
                "\(path) in ZooKeeper has no effect: manage topics, users and ACLs with --bootstrap-server"
            )
        }
        let delayStart = self.delayStart.take()
        switch question {
        case .id: return chooseID(survey, delayStart)
        case .cluster: return claimEntry(survey) ?? findCluster(survey, delayStart)
        case .admission, nil: return attend(survey)
        }
    }

    private static let migrationAdvice =
        "migrate it to KRaft with Kafka 3.9, then follow docs/operating/migration.md"

    /// Whether the founding delay is over. It begins again unless each round calls this.
    private mutating func hasWaited(since start: MonotonicTime?) -> Bool {
        delayStart = start ?? now
        return now >= (start ?? now).adding(milliseconds: settings.foundingDelay)
    }

    /// Says what the start waits for, unless it has only just begun.
    mutating func logWait(_ line: String) {
        if now >= stageStart.adding(milliseconds: Self.patience) { log(.warn, line) }
    }

    // MARK: An id

    private mutating func chooseID(_ survey: Survey, _ delayStart: MonotonicTime?)
        -> [ZooKeeperRequest]
    {
        let members = survey.record?.members ?? []
        if let entry = survey.entries.first(where: { $0.process == own.process }) {
            decide(.named(entry.member.id))
            return []
        }
        // A broker that has lost its disk gets its replicas and its vote back with its id.
        if let former = members.first(where: { $0.address == own.member.address }),
            !former.address.isEmpty
        {
            decide(.named(former.id))
            return []
        }
        guard hasWaited(since: delayStart) else { return [] }
        let last = (survey.ids + members.map(\.id)).map(\.rawValue).reduce(
            settings.lastReservedID, max)
        guard last < .max else {
            decide(.refused("no broker id is left above \(last): set broker.id"))
            return []
        }
        var entry = own
        entry.member.id = BrokerID(last + 1)
        return creation(of: paths.node(entry.member.id), entry.data)
    }

    // MARK: A cluster

    mutating func note(_ answer: ClusterAnswer?, from address: QuorumAddress) {
        if let known = predecessor, known.address == address {
            predecessor?.isRunning = answer?.clusterID.exact == known.clusterID.exact
        }
        guard let answer else { return }
        if let known = recentAnswer(of: answer.clusterID),
            known.hasLeader || isFounder(known.founders)
        {
            return
        }
        heard = (answer, now)
    }

    private func recentAnswer(of clusterID: String) -> ClusterAnswer? {
        guard let heard, heard.answer.clusterID.exact == clusterID.exact,
            now < heard.time.adding(milliseconds: Self.answerLifetime)
        else { return nil }
        return heard.answer
    }

    private func isFounder(_ founders: [MeetingMember]) -> Bool {
        founders.contains(where: own.member.isSameDisk)
    }

    private mutating func findCluster(_ survey: Survey, _ delayStart: MonotonicTime?)
        -> [ZooKeeperRequest]
    {
        guard let record = survey.record else {
            if let member = survey.entries.first(where: { $0.clusterID != nil })?.member {
                logWait("waiting for broker \(member.id) to record its cluster in ZooKeeper")
                return []
            }
            if let membersReturn, now < membersReturn {
                logWait(
                    "the session with ZooKeeper has ended: waiting for other brokers to reconnect")
                return []
            }
            return hasWaited(since: delayStart) ? storing(newRecord(survey), survey) : []
        }
        let answer = recentAnswer(of: record.id)
        // A restored record names no founders, but the other founders do.
        if let founders = [record.founders, answer?.founders ?? []].first(where: isFounder) {
            decide(.found(clusterID: record.id, founders))
            return []
        }
        guard isPredecessorGone(from: record, survey) else { return [] }
        if answer?.hasLeader == true {
            if record.with(own.member) != record { return storing(record.with(own.member), survey) }
            decide(.follow(clusterID: record.id))
            return []
        }
        askMembers(of: record, survey)
        let missing = record.members.filter { !hasLostDisk($0, survey) }.map { "\($0.id)" }
        guard missing.isEmpty, answer == nil else {
            logWait(
                "waiting for cluster \(record.id), which ZooKeeper names: "
                    + (answer == nil
                        ? "none of its brokers responds" : "its metadata quorum has no leader")
                    + (missing.isEmpty
                        ? ""
                        : ". Its data may be on broker \(missing.prefix(10).joined(separator: ", "))")
                    + ". To give that cluster up, stop and empty its brokers, and delete \(paths.record) in ZooKeeper"
            )
            return []
        }
        guard hasWaited(since: delayStart) else { return [] }
        log(
            .warn,
            "all brokers of cluster \(record.id) have empty log directories: a new cluster replaces it"
        )
        return storing(newRecord(survey), survey)
    }

    /// A broker that is only cut off from ZooKeeper must not lose its id and its vote to another process.
    private mutating func isPredecessorGone(from record: ClusterRecord, _ survey: Survey) -> Bool {
        guard let former = record.members.first(where: { $0.id == own.member.id }),
            !survey.entries.contains(where: { $0.member.quorum == former.quorum })
        else { return true }
        if predecessor?.address != former.quorum || predecessor?.clusterID.exact != record.id.exact
        {
            predecessor = (former.quorum, record.id, nil)
        }
        if predecessor?.isRunning == false { return true }
        effects.append(.ask(former.quorum))
        if predecessor?.isRunning == true {
            logWait(
                "another process on \(former.quorum.host) is broker \(former.id) of cluster \(record.id): "
                    + "stop it, or give this one another broker.id")
        }
        return false
    }

    private func hasLostDisk(_ member: MeetingMember, _ survey: Survey) -> Bool {
        if member.id == own.member.id { return true }
        guard let entry = survey.entry(of: member.id), entry.isCandidate else { return false }
        return entry.member.directory != member.directory
    }

    /// An entry may outlive its process, and a process its entry. So only a response shows that a member runs.
    private mutating func askMembers(of record: ClusterRecord, _ survey: Survey) {
        let listed = survey.entries.filter { $0.clusterID != nil }.map(\.member)
        var asked: Set = [own.member.quorum]
        for address in (listed + record.members).map(\.quorum)
        where asked.count <= Self.askLimit && asked.insert(address).inserted {
            effects.append(.ask(address))
        }
    }

    private func newRecord(_ survey: Survey) -> ClusterRecord {
        let others = survey.entries.filter { $0.isCandidate && $0.member.id != own.member.id }
            .prefix(Self.founderCount - 1).map(\.member)
        let founders = [own.member] + (others.count == Self.founderCount - 1 ? others : [])
        return ClusterRecord(
            id: UUID128.random(random).description, founders: founders.sorted { $0.id < $1.id })
    }
}

extension NodeEntry {
    /// Its node has a directory id on disk, and no cluster.
    fileprivate var isCandidate: Bool { clusterID == nil && member.directory != .zero }
}
