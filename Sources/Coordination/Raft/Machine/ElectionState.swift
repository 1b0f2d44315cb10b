package import ApusMetadata
package import ApusPrimitives

/// What a node must remember of elections: the content of `quorum-state`.
///
/// A node that forgets it could vote twice in an epoch, and then two nodes could lead.
package struct ElectionState: Sendable, Equatable {
    package var epoch: LeaderEpoch
    /// Who leads the epoch, where that is known.
    package var leader: BrokerID?
    /// For whom this node voted in the epoch.
    package var vote: QuorumReplica?
    /// Not in Kafka, which ignores it. The file leaves out `done`.
    package var catchUp: CatchUp.Stage
    /// `QuorumLog.history`, once a snapshot may take the place of the first batch. Kafka ignores it.
    package var history: Timestamp?

    package init(
        epoch: LeaderEpoch, leader: BrokerID? = nil, vote: QuorumReplica? = nil,
        catchUp: CatchUp.Stage = .done, history: Timestamp? = nil
    ) {
        self.history = history
        self.catchUp = catchUp
        self.epoch = epoch
        self.leader = leader
        self.vote = vote
    }

    /// Of a node that has seen no election.
    package static let initial = ElectionState(epoch: .zero)
}

/// A `quorum-state` that cannot be read. It must not be taken for an empty one: the votes in it
/// count.
package struct ElectionStateError: Error, Sendable, CustomStringConvertible {
    package let description: String
}

extension ElectionState {
    /// Kafka's JSON, version 1.
    package var text: String {
        // It comes first, so that a file that is cut short cannot lose it and still be read.
        let stage = catchUp == .done ? "" : #""catchUp":"\#(catchUp.rawValue)","#
        let origin = history.map { #""history":\#($0.rawValue),"# } ?? ""
        return """
            {\(stage)\(origin)"leaderId":\(leader ?? BrokerID.none),"leaderEpoch":\(epoch),"votedId":\(vote?.id ?? BrokerID.none),\
            "votedDirectoryId":"\(vote?.directoryID ?? .zero)","data_version":1}
            """
    }

    /// Reads version 1, and version 0 as nodes with `kraft.version` 0 write it.
    package init(text: String) throws(ElectionStateError) {
        // The values are numbers and ids, so names and values are what lies between the marks.
        let words = Self.words(of: text)
        let version: Int32 = try Self.number("data_version", in: words)
        guard (0...1).contains(version) else {
            throw ElectionStateError(
                description: "expected data_version 0 or 1 in quorum-state, found \(version)")
        }
        let epoch: Int32 = try Self.number("leaderEpoch", in: words)
        guard epoch >= 0 else {
            throw ElectionStateError(
                description: "expected a leaderEpoch of 0 or more in quorum-state, found \(epoch)")
        }
        let leader: Int32 = try Self.number("leaderId", in: words)
        let vote: Int32 = try Self.number("votedId", in: words)
        var directory = UUID128.zero
        if version >= 1, vote >= 0 {
            let id = try Self.value("votedDirectoryId", in: words)
            guard let parsed = UUID128(id) else {
                throw ElectionStateError(
                    description: "expected an id as votedDirectoryId in quorum-state, found '\(id)'"
                )
            }
            directory = parsed
        }
        let stage = (try? Self.value("catchUp", in: words)).map {
            CatchUp.Stage(rawValue: String($0)) ?? .needed
        }
        let history = (try? Self.value("history", in: words)).flatMap { Int64($0) }
        self.init(
            epoch: LeaderEpoch(epoch), leader: leader >= 0 ? BrokerID(leader) : nil,
            vote: vote >= 0 ? QuorumReplica(id: BrokerID(vote), directoryID: directory) : nil,
            catchUp: stage ?? .done, history: history.map { Timestamp($0) })
    }

    /// The cluster's id, which versions up to 0 have, and Apus' own files; nil where there is none.
    package static func clusterID(in text: String) -> String? {
        let words = words(of: text)
        guard let id = try? value("clusterId", in: words), id != "leaderId" else { return nil }
        return String(id)
    }

    /// Whether a cluster's id can stand in the file without being misread. An id may be any text.
    package static func canHold(_ clusterID: String) -> Bool {
        let names = words(of: initial.text) + ["clusterId", "replica", "catchUp", "history"]
        return words(of: clusterID) == [clusterID[...]] && !names.contains(clusterID[...])
            && clusterID.utf8.allSatisfy { (0x21...0x7e).contains($0) && $0 != 0x5c }
    }

    /// Whose file it is, where Apus has written it: node and directory id.
    package static func replica(in text: String) -> QuorumReplica? {
        let parts = (try? value("replica", in: words(of: text)))?.split(separator: "/") ?? []
        guard parts.count == 2, let id = Int32(parts[0]), let directoryID = UUID128(parts[1]),
            directoryID != .zero
        else { return nil }
        return QuorumReplica(id: BrokerID(id), directoryID: directoryID)
    }

    /// A JSON reader would refuse a file that is cut short or has damaged punctuation. Its words may still
    /// hold the vote, and the ids from which a damaged `meta.properties` is recreated.
    private static func words(of text: String) -> [Substring] {
        text.split { #"{}[]:," "#.contains($0) || $0.isNewline || $0 == "\t" }
    }

    private static func value(
        _ name: String, in words: [Substring]
    ) throws(ElectionStateError) -> Substring {
        guard let index = words.firstIndex(of: name[...]), index + 1 < words.count else {
            throw ElectionStateError(description: "expected \(name) in quorum-state, found none")
        }
        return words[index + 1]
    }

    private static func number(
        _ name: String, in words: [Substring]
    ) throws(ElectionStateError) -> Int32 {
        let text = try value(name, in: words)
        guard let number = Int32(text) else {
            throw ElectionStateError(
                description: "expected a number as \(name) in quorum-state, found '\(text)'")
        }
        return number
    }
}
