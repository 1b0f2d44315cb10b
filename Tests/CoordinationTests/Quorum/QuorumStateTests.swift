import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import Testing

private func voter(_ id: Int32, directory: UInt64 = 1) -> QuorumVoter {
    QuorumVoter(
        at: QuorumReplica(id: BrokerID(id), directoryID: UUID128(high: 0, low: directory)))
}

@Suite("What a voter remembers of elections")
struct ElectionStateTests {
    @Test("is written as Kafka writes it")
    func text() throws {
        let recorded =
            #"{"leaderId":3,"leaderEpoch":9,"votedId":-1,"#
            + #""votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}"#
        let state = try ElectionState(text: recorded)
        #expect(state == ElectionState(epoch: LeaderEpoch(9), leader: BrokerID(3)))
        #expect(state.text == recorded)
    }

    @Test("comes back with the vote")
    func vote() throws {
        let vote = QuorumReplica(id: BrokerID(2), directoryID: UUID128(high: 77, low: 5))
        let state = ElectionState(epoch: LeaderEpoch(4), vote: vote)
        #expect(try ElectionState(text: state.text) == state)
    }

    @Test(
        "says whether the voter has to catch up",
        arguments: [.undecided, .waived, .needed] as [CatchUp.Stage])
    func catchUp(stage: CatchUp.Stage) throws {
        let state = ElectionState(epoch: LeaderEpoch(4), catchUp: stage)
        #expect(try ElectionState(text: state.text) == state)
        #expect(!ElectionState.canHold("catchUp"))
    }

    @Test("names the history of the log")
    func history() throws {
        let state = ElectionState(epoch: LeaderEpoch(4), history: Timestamp(1_700_000_000_000))
        #expect(try ElectionState(text: state.text) == state)
    }

    @Test("is read from a node with kraft.version 0, too")
    func versionZero() throws {
        let text = """
            {"clusterId":"","leaderId":1,"leaderEpoch":6,"votedId":2,"appliedOffset":0,
            "currentVoters":[{"voterId":1}],"data_version":0}
            """
        let state = try ElectionState(text: text)
        #expect(state.epoch == LeaderEpoch(6))
        #expect(state.leader == BrokerID(1))
        #expect(state.vote == QuorumReplica(id: BrokerID(2)))
    }

    @Test("gives what it still holds if the file is cut short")
    func cutShort() throws {
        let state = ElectionState(epoch: LeaderEpoch(4), leader: BrokerID(2))
        #expect(try ElectionState(text: String(state.text.dropLast())) == state)
        #expect(ElectionState.clusterID(in: #"{"clusterId":"abc","repl"#) == "abc")
    }

    @Test(
        "is not guessed at where the file is damaged",
        arguments: [
            "", "{}", #"{"leaderId":1,"leaderEpoch":6,"votedId":2,"data_version":2}"#,
            #"{"leaderId":1,"leaderEpoch":-6,"votedId":-1,"data_version":0}"#,
            #"{"leaderId":1,"leaderEpoch":99999999999,"votedId":-1,"data_version":0}"#,
            #"{"leaderId":1,"leaderEpoch":6,"votedId":2,"votedDirectoryId":"?","data_version":1}"#,
            #"{"leaderEpoch":6,"votedId":2,"data_version":0}"#, #"data_version"#,
        ])
    func damage(text: String) {
        #expect(throws: ElectionStateError.self) { try ElectionState(text: text) }
    }
}

@Suite("The voters of a quorum")
struct VoterTests {
    @Test("a replica votes only with the right id and directory id")
    func membership() {
        let set = VoterSet([voter(2), voter(1), voter(3)])
        #expect(set.voters.map(\.id.rawValue) == [1, 2, 3])
        #expect(set.majority == 2)
        #expect(set.contains(voter(2).replica))
        #expect(!set.contains(voter(2, directory: 9).replica))
        #expect(!set.contains(voter(4).replica))
    }

    @Test("voters by configuration are known by their id alone")
    func configured() {
        let set = VoterSet([QuorumVoter(at: QuorumReplica(id: BrokerID(1)))])
        #expect(set.contains(voter(1, directory: 9).replica))
    }

    @Test("an uncommitted set rules at once, and goes when the log is cut")
    func history() {
        let first = [voter(1), voter(2), voter(3)]
        var log = QuorumLog(
            configured: VoterSet([]), controls: [.kraftVersion(1), .voters(first)])
        log.append(recordCount: 10, epoch: LeaderEpoch(1))
        log.append(recordCount: 1, epoch: LeaderEpoch(1), controls: [.voters(first + [voter(4)])])
        #expect(log.voters.current.count == 4)
        #expect(log.voters.lastChange == Offset(10))
        #expect(log.voters.state(below: Offset(10)).voters.count == 3)
        #expect(log.voters.state(below: Offset(11)).voters.count == 4)
    }

    @Test("while kraft.version is 0, the configuration rules")
    func versionZero() {
        var log = QuorumLog(configured: VoterSet([voter(1)]))
        log.append(
            recordCount: 1, epoch: LeaderEpoch(1), controls: [.voters([voter(1), voter(2)])])
        #expect(log.voters.current.count == 1)
        log.append(recordCount: 1, epoch: LeaderEpoch(1), controls: [.kraftVersion(1)])
        #expect(log.voters.current.count == 2)
    }
}
