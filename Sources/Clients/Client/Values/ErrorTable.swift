package import ApusWireProtocol

/// What the client does about an error code.
package enum Reaction: CaseIterable, Sendable {
    case retry
    case findCoordinator
    case newSession
    case rejoin
    case resetOffset
    case dropLocks
    case acknowledge
    case split
    case newEpoch
    case abort
    case fence
    case fail

    /// Whether the same request is sent again, to this broker or another.
    package var retries: Bool {
        [.retry, .findCoordinator, .newSession, .dropLocks].contains(self)
    }
}

/// What the client does about each error code in the response to each API.
///
/// The first row that matches decides. The page `docs/client/errors.md` is generated from the rows.
package enum ErrorTable {
    package struct Row: Sendable {
        package enum Codes: Sendable {
            case listed([ErrorCode])
            /// Those that Kafka's protocol calls retriable.
            case retriable
            case others
        }

        /// Empty for every request, administration included.
        package let apis: [APIKey]
        package let codes: Codes
        package let reaction: Reaction
        /// What Kafka's Java client does instead, and why this one does not.
        package let difference: String?

        init(_ apis: [APIKey], _ codes: Codes, _ reaction: Reaction, java: String? = nil) {
            (self.apis, self.codes, self.reaction, difference) = (apis, codes, reaction, java)
        }

        init(_ apis: [APIKey], _ codes: [ErrorCode], _ reaction: Reaction, java: String? = nil) {
            self.init(apis, .listed(codes), reaction, java: java)
        }
    }

    /// - Parameter api: nil for administration.
    package static func reaction(to code: Int16, from api: APIKey?) -> Reaction {
        rows[rowNumber(for: code, from: api)].reaction
    }

    /// A code from a later release of Kafka counts as UNKNOWN_SERVER_ERROR.
    package static func rowNumber(for number: Int16, from api: APIKey?) -> Int {
        let code = ErrorCode(rawValue: number) ?? .unknownServerError
        let found = rows.firstIndex { row in
            guard row.apis.isEmpty || row.apis.contains(where: { $0 == api }) else { return false }
            switch row.codes {
            case .listed(let codes): return codes.contains(code)
            case .retriable: return code.isRetriable
            case .others: return true
            }
        }
        return found ?? rows.count - 1
    }

    package static let rows =
        connecting + reading + groups + sharing + producing + transactions + [
            Row([], .retriable, .retry),
            Row([], .others, .fail),
        ]

    private static let endsLoop =
        "Throws, and the program can poll again. Here an error ends the loop, so one that may pass "
        + "is retried"

    private static let connecting = [
        Row([.apiVersions], .others, .retry),
        Row(
            [.saslHandshake, .saslAuthenticate], .others, .retry,
            java: "Throws. A token may be renewed late, so a client that has logged in before "
                + "retries for `operationTimeout`"),
        Row([.metadata], [.topicAuthorizationFailed, .invalidTopicException], .fail),
        Row(
            [.metadata], [.invalidReplicationFactor, .policyViolation], .fail,
            java: "Retries. The cluster refuses to create the topic, and will refuse again"),
        Row([.metadata], .others, .retry),
        Row([.findCoordinator], [.unknownServerError], .retry, java: endsLoop),
    ]

    private static let reading = [
        Row([.fetch], [.offsetOutOfRange], .resetOffset),
        Row([.fetch], [.fetchSessionIdNotFound, .invalidFetchSessionEpoch], .newSession),
        Row([.fetch, .shareFetch], [.unknownServerError], .retry),
        Row(
            [.fetch, .shareFetch], [.corruptMessage], .retry,
            java: "Throws. The damage is on one broker, and another leader may have a good copy"),
        Row(
            [.listOffsets, .offsetForLeaderEpoch],
            [.topicAuthorizationFailed, .unsupportedVersion],
            .fail),
        Row(
            [.listOffsets], [.unsupportedForMessageFormat], .fail,
            java: "Returns no offset. Starting at any other offset could skip records"),
        Row([.listOffsets, .offsetForLeaderEpoch], .others, .retry),
    ]

    private static let classic: [APIKey] = [.joinGroup, .syncGroup, .heartbeat]
    private static let heartbeats: [APIKey] = [.consumerGroupHeartbeat, .shareGroupHeartbeat]
    private static let members = classic + heartbeats + [.offsetFetch, .offsetCommit]

    private static let groups = [
        Row(
            members + [.leaveGroup], [.notCoordinator, .coordinatorNotAvailable], .findCoordinator),
        Row(members, [.unknownServerError], .retry, java: endsLoop),
        Row(
            classic,
            [.rebalanceInProgress, .unknownMemberId, .illegalGeneration, .memberIdRequired], .rejoin
        ),
        Row(heartbeats, [.unknownMemberId, .fencedMemberEpoch], .rejoin),
        Row(
            heartbeats, [.groupIdNotFound], .rejoin,
            java: "Fails. A group without members can be deleted during an outage"),
        Row(
            [.consumerGroupHeartbeat], [.unreleasedInstanceId], .fail,
            java: "Fails at once. A static member first leaves under its own id and joins again, "
                + "because it may be the one that holds the instance id"),
        Row(
            [.offsetCommit],
            [
                .rebalanceInProgress, .unknownMemberId, .illegalGeneration, .staleMemberEpoch,
                .fencedMemberEpoch,
            ], .rejoin),
        Row(
            [.offsetCommit], [.unknownTopicOrPartition, .unknownTopicId], .fail,
            java: "Retries. Commits go in order, so a deleted topic would hold up all later ones"),
    ]

    private static let shares: [APIKey] = [.shareFetch, .shareAcknowledge]

    private static let sharing = [
        Row(
            shares,
            [
                .notLeaderOrFollower, .fencedLeaderEpoch, .unknownTopicOrPartition, .unknownTopicId,
                .kafkaStorageError,
            ], .dropLocks),
        Row(
            shares, [.shareSessionNotFound, .invalidShareSessionEpoch, .shareSessionLimitReached],
            .newSession),
        Row(
            [.shareAcknowledge], [.unknownServerError], .retry,
            java: "Reports the failure. A retry can save the records from being delivered again"),
    ]

    private static let producing = [
        Row([.produce], [.duplicateSequenceNumber], .acknowledge),
        Row([.produce], [.messageTooLarge], .split),
        Row(
            [.produce], [.recordListTooLarge], .split,
            java: "Fails the batch. Its halves may fit into a segment"),
        Row(
            [.produce], [.outOfOrderSequenceNumber, .unknownProducerId], .newEpoch,
            java: "Sends the batch again under the new epoch. That can repeat records, or hide "
                + "that the broker has lost some"),
        Row(
            [.produce],
            [
                .transactionAbortable, .invalidProducerIdMapping, .invalidProducerEpoch,
                .invalidTxnState, .unknownServerError,
            ], .abort),
    ]

    private static let coordinated: [APIKey] = [
        .initProducerId, .addPartitionsToTxn, .addOffsetsToTxn, .txnOffsetCommit, .endTxn,
    ]

    private static let transactions = [
        Row(coordinated, [.notCoordinator, .coordinatorNotAvailable], .findCoordinator),
        Row(coordinated, [.producerFenced, .invalidProducerEpoch, .invalidTxnState], .fence),
        Row(coordinated, [.unknownProducerId], .newEpoch),
        Row(
            coordinated, [.invalidProducerIdMapping], .newEpoch,
            java: "Fails for good. The id of an idle producer expires, and a new epoch restores it"),
        Row(coordinated, [.transactionAbortable], .abort),
        Row(
            [.txnOffsetCommit],
            [
                .rebalanceInProgress, .unknownMemberId, .illegalGeneration, .staleMemberEpoch,
                .fencedMemberEpoch, .groupIdNotFound,
            ], .abort),
        Row(
            coordinated, [.unknownServerError], .retry,
            java: "Fails. Each of these requests is safe to repeat"),
        Row([.endTxn], [.transactionalIdAuthorizationFailed], .fail),
        Row([.endTxn], .retriable, .retry),
        Row(
            [.endTxn], .others, .retry,
            java: "Fails for good. The coordinator may have written its decision, and only a "
                + "retry can find out"),
    ]
}
