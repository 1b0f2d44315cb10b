internal import ApusPrimitives
internal import ApusWireProtocol

/// Shows a standby's status, and the plan of its promotion.
struct StandbyReport {
    private let status: ManageStandbyResponse

    init(_ status: ManageStandbyResponse) { self.status = status }

    var state: StandbyState? { StandbyState(rawValue: status.state) }
    var isCopying: Bool { state == .following || state == .switching }

    private var isKafka: Bool { status.sourceKind == SourceKind.kafka.rawValue }

    private var headline: String {
        let source = "\(status.servers) (cluster \(status.peerClusterId))"
        return switch state {
        case nil: "this cluster is not a standby"
        case .following?: "this cluster is a standby of \(source), and \(status.lagSentence)"
        case .switching?: "this cluster is taking over from \(source), and \(status.lagSentence)"
        case .promoting?: "this cluster has stopped copying \(source), and is being promoted"
        case .promoted?: "this cluster has been promoted, and takes writes"
        case .handedOver?:
            "this cluster has handed over to cluster \(status.peerClusterId), and refuses writes; "
                + "apus standby start makes it a standby of that one"
        }
    }

    /// Empty if every transaction is whole.
    private var doubts: [String] {
        var sentences: [String] = []
        if status.doubtfulCount > 0 {
            let others = Int(status.doubtfulCount) - status.doubtfulTransactions.count
            sentences.append(
                "the last transaction of each of these may be there in part, or without its offsets: "
                    + status.doubtfulTransactions.joined(separator: ", ")
                    + (others > 0 ? " and \(others) more" : ""))
        }
        if !status.incompleteTopics.isEmpty {
            sentences.append(
                "these may lack records although the rest of their transactions and the offsets are there: "
                    + status.incompleteTopics.joined(separator: ", "))
        }
        return sentences
    }

    private var promise: String {
        "each transaction \(isKafka ? "that the standby's user may describe " : "")is there as a whole or not at all"
    }

    /// Why a planned switch might leave the source taking writes; nil if it would not. A producer that pauses looks like none.
    var openWrites: String? {
        guard state == .following, status.sourceKind != SourceKind.apus.rawValue else { return nil }
        if isKafka {
            return
                "the source is Kafka, which cannot be made to refuse writes, so its later records "
                + "would be missing here. Stop all of its producers, and add --source-stopped"
        }
        let obstacle = status.switchObstacle ?? "the standby has yet to reach its source again"
        return "\(obstacle). If the source is lost, add --without-source"
    }

    /// What a promotion would do now, a sentence each.
    func plan(isWithoutSource: Bool) -> [String] {
        let last =
            "open transactions are aborted, their producers are fenced, and the topics take writes"
        if state == .promoted { return [] }
        if state == .handedOver {
            return [
                "with --without-source, the topics take writes again; the other site must not take any"
            ]
        }
        guard isWithoutSource || state == .promoting else {
            if state == .following, let obstacle = status.switchObstacle {
                return ["nothing, because \(obstacle). If the source is lost, add --without-source"]
            }
            let first =
                isKafka
                ? "Kafka cannot refuse writes, so stop its clients and add --source-stopped; the standby waits for 10 s without a change"
                : "the source refuses writes to these topics from then on"
            return [first, "all of its records and offsets arrive", last]
        }
        let cut = status.topics.filter { $0.cutRecords > 0 }.map {
            "\($0.cutRecords) of \($0.name)"
        }
        let steps: [String?] = [
            "what has not arrived is missing, and the source is not stopped",
            status.lagMs < 0
                ? "the groups have no offsets from the source yet"
                : "groups and transactions go on from where they were \(status.lagMs / 1000) s ago",
            cut.isEmpty
                ? nil
                : "records from the first later commit on are set aside: \(cut.joined(separator: ", "))",
        ]
        return steps.compactMap { $0 } + (doubts.isEmpty ? [promise] : doubts) + [last]
    }

    var unfinishedPromotion: String {
        switch state {
        case .switching?:
            "the switch has not ended, and the brokers go on with it. If the source is lost, add "
                + "--without-source. To give up, run apus standby start again, and apus standby "
                + "promote --without-source --execute on an Apus source"
        case .promoting?:
            "the promotion has not ended, and the brokers go on with it; see apus standby status"
        default: "the promotion has been given up"
        }
    }

    func write(_ session: ClusterSession, plan: [String] = []) {
        let output = session.output
        if session.usesJSON { return writeJSON(output, plan: plan) }
        output.write(line: headline)
        var table = Table(["TOPIC", "PARTITIONS", "STATE", "LAG"], rightAligned: [1, 3])
        for topic in status.topics {
            let lag = topic.lagRecords < 0 ? "-" : "\(topic.lagRecords)"
            table.add([topic.name, "\(topic.partitionCount)", topic.state, lag])
        }
        if !status.topics.isEmpty { table.write(to: output) }
        for problem in status.problems { output.write(line: "problem: \(problem)", .red) }
        for note in status.notes { output.write(line: "note: \(note)") }
        for doubt in state == .promoted ? doubts : [] { output.write(line: "note: \(doubt)") }
        for path in status.setAside { output.write(line: "set aside: \(path)") }
        if !plan.isEmpty { output.write(line: "what a promotion does:") }
        for step in plan { output.write(line: "- \(step)") }
    }

    private func writeJSON(_ output: Output, plan: [String]) {
        var object = JSONObject(output)
        object.add("state", state.map { "\($0)" })
        object.add("source", status.servers)
        object.add("peerClusterId", status.peerClusterId)
        object.add("lagMs", status.lagMs < 0 ? nil : status.lagMs)
        object.add("lagRecords", status.lagRecords)
        object.add("topics", each: status.topics) { topic in
            var entry = JSONObject(output)
            entry.add("topic", topic.name)
            entry.add("partitions", Int64(topic.partitionCount))
            entry.add("state", topic.state)
            entry.add("lagRecords", topic.lagRecords < 0 ? nil : topic.lagRecords)
            entry.add("cutRecords", topic.cutRecords)
            entry.end(line: false)
        }
        object.add("doubtfulTransactions", each: status.doubtfulTransactions) {
            output.writeJSON($0)
        }
        object.add("incompleteTopics", each: status.incompleteTopics) { output.writeJSON($0) }
        object.add("problems", each: status.problems) { output.writeJSON($0) }
        object.add("notes", each: status.notes) { output.writeJSON($0) }
        object.add("setAside", each: status.setAside) { output.writeJSON($0) }
        if !plan.isEmpty { object.add("plan", each: plan) { output.writeJSON($0) } }
        object.end()
    }
}
