import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusCoordination

extension Bytes {
    init(hex: String) throws {
        let digits = try hex.map { try #require($0.hexDigitValue) }
        self.init(
            Swift.stride(from: 0, to: digits.count, by: 2).map {
                UInt8(digits[$0] << 4 | digits[$0 + 1])
            })
    }
}

/// A request to a controller of Kafka, and what it answered.
private struct RecordedExchange: CustomTestStringConvertible {
    let time: Int
    let node: BrokerID
    let key: APIKey
    let version: Int16
    /// Without headers.
    let request: Bytes
    let response: Bytes

    var testDescription: String { "\(key.rawValue) to node \(node) at \(time) ms" }

    init(line: Substring) throws {
        let words = line.split(separator: " ").map(String.init)
        let numbers = try words.prefix(4).map { try #require(Int32($0)) }
        time = Int(numbers[0])
        node = BrokerID(numbers[1])
        key = APIKey(rawValue: Int16(numbers[2]))
        version = Int16(numbers[3])
        var reader = ByteReader(try Bytes(hex: words[4]))
        _ = try RequestHeader(from: &reader)
        request = try reader.readBytes(count: reader.remaining)
        reader = ByteReader(try Bytes(hex: words[5]))
        _ = try ResponseHeader(from: &reader, apiKey: key, apiVersion: version)
        response = try reader.readBytes(count: reader.remaining)
    }

    static let all: [RecordedExchange] = {
        let folder = #filePath.split(separator: "/", omittingEmptySubsequences: false).dropLast()
        let path = folder.joined(separator: "/") + "/Golden/kafka-4.0.txt"
        guard let text = (try? PosixFileSystem().readAll(path, limit: 1 << 20))?.text else {
            return []
        }
        return text.split(separator: "\n").filter { !$0.hasPrefix("#") }
            .compactMap { try? RecordedExchange(line: $0) }
    }()

    static func at(_ time: Int, node: BrokerID) throws -> RecordedExchange {
        try #require(all.first { $0.time == time && $0.node == node })
    }
}

private let clusterID = "MkU3OEVBNTcwNTJENDM2Qk"
private let listener = "CONTROLLER"

extension RecordedExchange {
    func quorumRequest() throws -> QuorumRequest {
        switch key {
        case .vote: try VoteRequest(request, version: version).quorumRequest(clusterID: clusterID)
        case .beginQuorumEpoch:
            try BeginQuorumEpochRequest(request, version: version)
                .quorumRequest(clusterID: clusterID)
        case .endQuorumEpoch:
            try EndQuorumEpochRequest(request, version: version).quorumRequest(clusterID: clusterID)
        case .fetch: try FetchRequest(request, version: version).quorumRequest(clusterID: clusterID)
        case .fetchSnapshot:
            try FetchSnapshotRequest(request, version: version).quorumRequest(clusterID: clusterID)
        case .addRaftVoter:
            try AddRaftVoterRequest(request, version: version).quorumRequest(clusterID: clusterID)
        default:
            try RemoveRaftVoterRequest(request, version: version)
                .quorumRequest(clusterID: clusterID)
        }
    }

    /// The request as our node would send it; nil where only tools do.
    func encoded(_ request: QuorumRequest) -> Bytes? {
        switch request {
        case .vote(let request):
            VoteRequest(request, clusterID: clusterID).encoded(version: version)
        case .beginEpoch(let request):
            BeginQuorumEpochRequest(request, clusterID: clusterID).encoded(version: version)
        case .endEpoch(let request):
            EndQuorumEpochRequest(request, clusterID: clusterID).encoded(version: version)
        case .fetch(let request):
            FetchRequest(request, clusterID: clusterID).encoded(version: version)
        case .fetchSnapshot(let request):
            FetchSnapshotRequest(request, clusterID: clusterID).encoded(version: version)
        default: nil
        }
    }

    func quorumAnswer() throws -> QuorumAnswer? {
        switch key {
        case .vote: try VoteResponse(response, version: version).voteAnswer(listener: listener)
        case .beginQuorumEpoch:
            try BeginQuorumEpochResponse(response, version: version)
                .quorumAnswer(listener: listener)
        case .endQuorumEpoch:
            try EndQuorumEpochResponse(response, version: version).quorumAnswer(listener: listener)
        case .fetch: try FetchResponse(response, version: version).quorumAnswer(listener: listener)
        case .fetchSnapshot:
            try FetchSnapshotResponse(response, version: version).quorumAnswer(listener: listener)
        default: nil
        }
    }

    /// The answer as our node would send it, with the records of the recorded one.
    func encoded(_ answer: QuorumAnswer) throws -> Bytes {
        switch key {
        case .vote: return VoteResponse(vote: answer, listener: listener).encoded(version: version)
        case .beginQuorumEpoch:
            return BeginQuorumEpochResponse(answer, listener: listener).encoded(version: version)
        case .endQuorumEpoch:
            return EndQuorumEpochResponse(answer, listener: listener).encoded(version: version)
        case .fetch:
            let recorded = try FetchResponse(response, version: version)
            let records = try #require(recorded.responses.first?.partitions.first?.records)
            return FetchResponse(answer, records: records, logStart: .zero, listener: listener)
                .encoded(version: version)
        case .fetchSnapshot:
            let recorded = try FetchSnapshotResponse(response, version: version)
            let content = try #require(
                recorded.topics.first?.partitions.first?.unalignedRecords)
            return FetchSnapshotResponse(answer, content: content, listener: listener)
                .encoded(version: version)
        case .addRaftVoter: return AddRaftVoterResponse(answer.error).encoded(version: version)
        default: return RemoveRaftVoterResponse(answer.error).encoded(version: version)
        }
    }
}

@Suite("Kafka's controllers are understood, and answered as they answer each other")
struct QuorumMessageTests {
    @Test("a message is the same after the way to the machine and back")
    func translation() throws {
        #expect(RecordedExchange.all.count > 30)
        for exchange in RecordedExchange.all {
            let request = try exchange.quorumRequest()
            if let encoded = exchange.encoded(request) {
                #expect(encoded == exchange.request, "\(exchange.testDescription)")
            }
            if let answer = try exchange.quorumAnswer() {
                let encoded = try exchange.encoded(answer)
                #expect(encoded == exchange.response, "\(exchange.testDescription)")
            }
        }
    }

    @Test("a request for another cluster or partition is refused as a whole")
    func otherTargets() throws {
        var request = VoteRequest(
            .init(
                candidate: .init(id: BrokerID(2)), epoch: LeaderEpoch(1), voter: nil,
                lastEpoch: .zero, logEnd: .zero, isPreVote: false), clusterID: "other")
        #expect(
            refusal { try request.quorumRequest(clusterID: clusterID) } == .inconsistentClusterId)
        request.clusterId = nil
        #expect(refusal { try request.quorumRequest(clusterID: clusterID) } == nil)
        request.topics[0].partitions[0].partitionIndex = 1
        #expect(refusal { try request.quorumRequest(clusterID: clusterID) } == .invalidRequest)
        request.topics = []
        #expect(refusal { try request.quorumRequest(clusterID: clusterID) } == .invalidRequest)
    }

    private func refusal(_ translate: () throws -> QuorumRequest) -> ErrorCode? {
        do {
            _ = try translate()
            return nil
        } catch {
            return (error as? QuorumMessageError)?.code
        }
    }

    /// What a node remembered when it was asked, as the other frames tell.
    private struct Moment {
        let time: Int
        let node: Int32
        let epoch: Int32
        var leader: Int32?
        var vote: Int32?
        var logEnd: Int32 = 0
    }

    private static let moments = [
        Moment(time: 489, node: 1, epoch: 5, vote: 1),
        Moment(time: 668, node: 1, epoch: 5, vote: 1),
        Moment(time: 1721, node: 2, epoch: 6, vote: 2),
        Moment(time: 1776, node: 1, epoch: 6, vote: 1),
        Moment(time: 2853, node: 1, epoch: 6, vote: 1),
        Moment(time: 3930, node: 1, epoch: 7, vote: 2),
        Moment(time: 13518, node: 1, epoch: 7, leader: 2, vote: 2, logEnd: 27),
        Moment(time: 13535, node: 2, epoch: 7, leader: 2, vote: 2, logEnd: 27),
        Moment(time: 16477, node: 3, epoch: 1, vote: 3),
        Moment(time: 270718, node: 3, epoch: 8, vote: 3, logEnd: 725),
        Moment(time: 270738, node: 1, epoch: 8, vote: 1, logEnd: 725),
        Moment(time: 271958, node: 1, epoch: 8, vote: 1, logEnd: 725),
        Moment(time: 272122, node: 1, epoch: 9, vote: 3, logEnd: 725),
        Moment(time: 301481, node: 1, epoch: 9, leader: 3, vote: 3, logEnd: 800),
        Moment(time: 301481, node: 3, epoch: 9, leader: 3, vote: 3, logEnd: 800),
        Moment(time: 301503, node: 3, epoch: 9, leader: 3, vote: 3, logEnd: 800),
        Moment(time: 301513, node: 1, epoch: 9, leader: 3, vote: 3, logEnd: 800),
        Moment(time: 304752, node: 2, epoch: 8, vote: 2, logEnd: 725),
    ]

    @Test("votes and epochs")
    func elections() throws {
        for moment in Self.moments {
            let exchange = try RecordedExchange.at(moment.time, node: BrokerID(moment.node))
            var node = RecordedNode(
                id: moment.node, logEnd: moment.logEnd,
                election: ElectionState(
                    epoch: LeaderEpoch(moment.epoch), leader: moment.leader.map { BrokerID($0) },
                    vote: moment.vote.map(RecordedNode.replica)))
            let answer = try #require(node.answer(try exchange.quorumRequest()))
            #expect(
                try exchange.encoded(answer) == exchange.response, "\(exchange.testDescription)")
        }
    }

    @Test("Fetch and FetchSnapshot at a leader, from its first record on")
    func log() throws {
        var leader = RecordedNode(
            id: 2, logEnd: 0,
            election: ElectionState(epoch: LeaderEpoch(6)))
        leader.winElection()
        /// The end of the log when the request came, and up to where voter 1 had it.
        let moments: [(time: Int, end: Int64, fetched: Int64?)] = [
            (3965, 3, nil), (4531, 8, nil), (5069, 9, nil), (6017, 11, nil), (13801, 27, 27),
            (31824, 64, 64), (32085, 64, 64), (33853, 68, 68),
        ]
        for moment in moments {
            leader.append(to: Offset(moment.end))
            if let fetched = moment.fetched { leader.fetch(by: 1, from: Offset(fetched)) }
            if moment.time == 31824 {
                let id = SnapshotID(endOffset: Offset(58), epoch: LeaderEpoch(7))
                _ = leader.step(.snapshotTaken(.init(id: id, size: 840)))
            }
            let exchange = try RecordedExchange.at(moment.time, node: BrokerID(2))
            var answer = try #require(leader.answer(try exchange.quorumRequest()))
            // This tagged field is Apus's own.
            answer.history = nil
            #expect(
                try exchange.encoded(answer) == exchange.response, "\(exchange.testDescription)")
        }
    }
}

/// Our machine in the place of one of the recorded controllers. Its disk takes no time.
private struct RecordedNode {
    private var machine: QuorumMachine
    private var sent: [QuorumRequestID] = []
    private var lastTicket: UInt64 = 0
    private var now = MonotonicTime(nanoseconds: 0)

    static func replica(_ id: Int32) -> QuorumReplica {
        QuorumReplica(id: BrokerID(id), directoryID: UUID128(high: 0, low: UInt64(99 + id)))
    }

    private static func voter(_ id: Int32) -> QuorumVoter {
        QuorumVoter(
            id: BrokerID(id), directoryID: replica(id).directoryID,
            endpoints: [.init(name: listener, host: "127.0.0.1", port: UInt16(19410 + id))],
            kraftVersions: 0...1)
    }

    init(id: Int32, logEnd: Int32, election: ElectionState) {
        var log = QuorumLog(
            configured: VoterSet([]),
            controls: [.kraftVersion(1), .voters([Self.voter(1), Self.voter(2), Self.voter(3)])])
        if logEnd > 0 { log.append(recordCount: logEnd, epoch: LeaderEpoch(7)) }
        machine = QuorumMachine(
            settings: QuorumSettings(
                replica: Self.replica(id), endpoints: Self.voter(id).endpoints, isController: true),
            log: log, election: election, random: SeededRandom(seed: 1),
            at: MonotonicTime(nanoseconds: 0))
        _ = step(.timePassed)
    }

    /// Carries out what concerns the disk at once. Returns the answers.
    mutating func step(_ event: QuorumEvent) -> [QuorumAnswer] {
        var answers: [QuorumAnswer] = []
        var events = [event]
        while !events.isEmpty {
            var effects: [QuorumEffect] = []
            machine.step(
                events.removeFirst(), at: now, into: &effects)
            for effect in effects {
                switch effect {
                case .persist: events.append(.electionPersisted)
                case .flush(let id): events.append(.flushed(id))
                case .answer(_, let answer): answers.append(answer)
                case .send(let id, _, .vote): sent.append(id)
                default: break
                }
            }
        }
        return answers
    }

    mutating func answer(_ request: QuorumRequest) -> QuorumAnswer? {
        lastTicket += 1
        return step(.request(QuorumTicket(lastTicket), request)).last
    }

    /// Grants the pre-votes, and then the votes of the next epoch.
    mutating func winElection() {
        now = now.adding(milliseconds: 100)
        _ = step(.timePassed)
        while let id = sent.popLast() {
            _ = step(
                .answered(
                    id,
                    QuorumAnswer(
                        epoch: machine.epoch, leader: nil, result: .vote(isGranted: true))))
        }
    }

    mutating func append(to end: Offset) {
        let count = end.distance(from: machine.log.end)
        guard count > 0 else { return }
        _ = step(
            .proposed(
                QuorumProposal(epoch: machine.epoch, recordCount: Int32(count), content: .empty)))
    }

    mutating func fetch(by voter: Int32, from offset: Offset) {
        _ = answer(
            .fetch(
                .init(
                    replica: Self.replica(voter), epoch: machine.epoch, offset: offset,
                    lastEpoch: machine.epoch, maxWaitMilliseconds: 500, highWatermark: nil)))
    }
}
