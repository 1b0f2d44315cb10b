package import ApusPrimitives
package import ApusWireProtocol

/// An answer, and the records that must be committed before it may be sent.
package struct Decision<Response: Sendable>: Sendable {
    package let response: Response
    /// In the order in which they must lie in the log. Empty when nothing changes.
    package let records: [MetadataRecord]
    /// Whether the records must become visible together, that is, lie in one batch.
    package let isAtomic: Bool
    /// From here on the log names the quorum's voters (`kraft.version` 1). That goes before the records.
    package let writesVoters: Bool

    package init(
        _ response: Response, records: [MetadataRecord] = [], isAtomic: Bool = true,
        writesVoters: Bool = false
    ) {
        self.writesVoters = writesVoters
        self.response = response
        self.records = records
        self.isAtomic = isAtomic
    }
}

/// What a decision needs from outside.
package struct DecisionContext: Sendable {
    /// Where topic ids and the first broker of a placement come from.
    package let random: any RandomSource
    /// The offset that the decision's first record will have in the metadata log.
    package let nextOffset: Offset
    /// Whether a broker was heard of lately.
    package let isLiving: @Sendable (BrokerID) -> Bool
    /// Whether a broker was heard of since this controller is the active one.
    package let isHeard: @Sendable (BrokerID) -> Bool
    /// Brokers that may be gone though they are not fenced.
    package let doubtful: Set<BrokerID>
    /// The id of this controller, which is the active one.
    package let controller: BrokerID
    /// The voters of the metadata quorum beside this controller.
    package let otherVoters: @Sendable () -> [BrokerID]
    /// That of the metadata log.
    package let kraftVersion: Int16
    /// Voters that may not know `kraft.version` 1.
    package let unreadyVoters: @Sendable () -> [BrokerID]
    /// See `BalanceDriver.status`.
    package let balancerStatus: [String]
    /// False for a partition whose followers have not caught up (`PlannedDecision`).
    package var mayHandOver: @Sendable (TopicIDPartition) -> Bool = { _ in true }

    package init(
        random: any RandomSource, nextOffset: Offset,
        isLiving: @escaping @Sendable (BrokerID) -> Bool = { _ in false },
        isHeard: @escaping @Sendable (BrokerID) -> Bool = { _ in true },
        doubtful: Set<BrokerID> = [], controller: BrokerID = .none,
        otherVoters: @escaping @Sendable () -> [BrokerID] = { [] }, kraftVersion: Int16 = 1,
        unreadyVoters: @escaping @Sendable () -> [BrokerID] = { [] }, balancerStatus: [String] = []
    ) {
        self.balancerStatus = balancerStatus
        self.kraftVersion = kraftVersion
        self.unreadyVoters = unreadyVoters
        self.random = random
        self.nextOffset = nextOffset
        self.isLiving = isLiving
        self.isHeard = isHeard
        self.doubtful = doubtful
        self.controller = controller
        self.otherVoters = otherVoters
    }
}
