internal import ApusJSONText
internal import ApusPrimitives
internal import ApusWireProtocol

/// A key or a value of an internal topic as Kafka's JSON. Bytes are in Base64. Fields that the
/// version lacks are left out, and so are tagged fields that have their initial values.
struct StoredJSON {
    /// By message, the tagged fields of Kafka's records.
    static let taggedFields: [String: Set<String>] = [
        "OffsetCommitValue": ["topicId"],
        "ConsumerGroupMetadataValue": ["metadataHash"],
        "ConsumerGroupMemberMetadataValue": ["classicMemberMetadata"],
        "ConsumerGroupTargetAssignmentMetadataValue": ["assignmentTimestamp"],
        "ConsumerGroupCurrentMemberAssignmentValue": ["assignmentEpochs"],
        "ShareGroupTargetAssignmentMetadataValue": ["assignmentTimestamp"],
        "StreamsGroupMetadataValue": ["validatedTopologyEpoch", "lastAssignmentConfigs"],
        "StreamsGroupTargetAssignmentMetadataValue": ["assignmentTimestamp"],
        "StreamsGroupCurrentMemberAssignmentValue": ["assignmentEpochs"],
        "ShareSnapshotValue": ["deliveryCompleteCount", "notBefore", "sequence", "dueSpans"],
        "ShareUpdateValue": ["deliveryCompleteCount", "notBefore", "sequence", "dueSpans"],
        "TransactionLogValue": [
            "previousProducerId", "nextProducerId", "clientTransactionVersion", "nextProducerEpoch",
        ],
        "RegisterBrokerRecord": ["logDirs", "cordonedLogDirs"],
        "BrokerRegistrationChangeRecord": [
            "fenced", "inControlledShutdown", "logDirs", "cordonedLogDirs",
        ],
        "PartitionRecord": ["leaderRecoveryState", "eligibleLeaderReplicas", "lastKnownElr"],
        "PartitionChangeRecord": [
            "isr", "leader", "replicas", "removingReplicas", "addingReplicas",
            "leaderRecoveryState", "directories", "eligibleLeaderReplicas", "lastKnownElr",
        ],
        "BeginTransactionRecord": ["name"], "AbortTransactionRecord": ["reason"],
    ]

    /// By message, the other fields that some versions lack.
    static let fieldVersions: [String: [String: ClosedRange<Int16>]] = [
        "OffsetCommitValue": ["leaderEpoch": 3...(.max), "expireTimestamp": 1...1],
        "GroupMetadataValue": [
            "currentStateTimestamp": 2...(.max), "groupInstanceId": 3...(.max),
            "rebalanceTimeout": 1...(.max),
        ],
        "RegisterBrokerRecord": [
            "isMigratingZkBroker": 2...(.max), "inControlledShutdown": 1...(.max),
        ],
        "PartitionRecord": ["directories": 1...(.max)],
        "ConsumerProtocolSubscription": [
            "ownedPartitions": 1...(.max), "generationId": 2...(.max), "rackId": 3...(.max),
        ],
    ]

    private let message: Any
    private let name: String
    private let version: Int16
    /// The types of the messages inside fields of bytes that are shown as objects.
    private var nested: [String: any VersionedMessage.Type] = [:]

    /// - Parameter opensMembers: whether the subscriptions and assignments of a classic consumer
    ///   group are decoded.
    init(_ message: Any, version: Int16 = 0, opensMembers: Bool = false) {
        self.message = message
        self.version = version
        name = "\(type(of: message))"
        if opensMembers, (message as? GroupMetadataValue)?.protocolType == "consumer" {
            nested = [
                "subscription": ConsumerProtocolSubscription.self,
                "assignment": ConsumerProtocolAssignment.self,
            ]
        }
    }

    /// The type at the start of a coordinator's key, or the version at the start of its value.
    static func firstNumber(in bytes: Bytes?) throws(DecodeError) -> Int16 {
        var reader = ByteReader(bytes ?? .empty)
        return try reader.readInt16()
    }

    func write(to json: inout JSONWriter) { write(message, to: &json) }

    private func write(_ value: Any, to json: inout JSONWriter) {
        let mirror = Mirror(reflecting: value)
        if mirror.displayStyle == .optional {
            guard let content = mirror.children.first else { return json.writeNull() }
            write(content.value, to: &json)
        } else if let bytes = value as? Bytes {
            json.write(Base64.encode(bytes.array))
        } else if let structure = value as? any WireMessage {
            json.object { write(fieldsOf: structure, to: &$0) }
        } else if mirror.displayStyle == .collection {
            json.array { for element in mirror.children { write(element.value, to: &$0) } }
        } else if let number = value as? Double {
            json.write(JSONValue(javaNumber: number))
        } else {
            json.write(fieldsOf: value)
        }
    }

    private func write(fieldsOf structure: some WireMessage, to json: inout JSONWriter) {
        let initial = Mirror(reflecting: type(of: structure).init()).children
        for (field, initial) in zip(Mirror(reflecting: structure).children, initial) {
            guard let label = field.label, label != "unknownTaggedFields",
                Self.fieldVersions[name]?[label]?.contains(version) ?? true
            else { continue }
            if Self.taggedFields[name]?.contains(label) == true,
                "\(field.value)" == "\(initial.value)"
            {
                continue
            }
            json.name(label)
            if let inner = opened(field.value, as: nested[label]) {
                inner.write(to: &json)
            } else {
                write(field.value, to: &json)
            }
        }
    }

    /// Returns nil unless the field holds a version and such a message.
    private func opened(_ field: Any, as type: (any VersionedMessage.Type)?) -> Self? {
        guard let type, let bytes = field as? Bytes else { return nil }
        var reader = ByteReader(bytes)
        guard let version = try? reader.readInt16(),
            let inner = try? type.init(from: &reader, version: version)
        else { return nil }
        return Self(inner, version: version)
    }
}

extension JSONValue {
    fileprivate init(javaNumber number: Double) {
        self = number.isFinite ? .number(ConfigurationText.decimal(number)) : .null
    }
}
