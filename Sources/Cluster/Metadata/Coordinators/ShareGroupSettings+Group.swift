package import ApusPrimitives

/// What can be set for a single share group.
extension ShareGroupSettings {
    /// Kafka's names.
    package enum OwnSetting: String, Sendable {
        case sessionTimeout = "share.session.timeout.ms"
        case heartbeatInterval = "share.heartbeat.interval.ms"
        case assignmentInterval = "share.assignment.interval.ms"
        case lockDuration = "share.record.lock.duration.ms"
        case deliveryLimit = "share.delivery.count.limit"
        case maximumLocks = "share.partition.max.record.locks"
        case firstBackoff = "share.retry.backoff.ms"
        case backoffMultiplier = "share.retry.backoff.multiplier"
        case longestBackoff = "share.retry.backoff.max.ms"
        case keepsFailedRecords = "share.keep.failed.records"
        case offsetReset = "share.auto.offset.reset"
        case isolationLevel = "share.isolation.level"
        case allowsRenewal = "share.renew.acknowledge.enable"
        case deadLetterTopic = "errors.deadletterqueue.topic.name"
        case copiesDeadLetters = "errors.deadletterqueue.copy.record.enable"
    }

    /// The topic setting that lets share groups write dead letters to a topic.
    package static let deadLetterSwitch = "errors.deadletterqueue.group.enable"

    /// The settings of a group that has `own` settings. Another release may have written them, so
    /// values that are out of range are ignored.
    package func with(_ own: ResourceConfiguration) -> Self {
        var result = self
        for setting in own.settings {
            guard let name = OwnSetting(rawValue: setting.name) else { continue }
            result.set(name, to: setting.value.trimmedSetting)
        }
        return result
    }

    private mutating func set(_ setting: OwnSetting, to text: String) {
        func number(_ range: ClosedRange<Int32>) -> Int32? {
            Int32(text).flatMap { range.contains($0) ? $0 : nil }
        }
        switch setting {
        case .sessionTimeout: sessionTimeout = number(1...Int32.max) ?? sessionTimeout
        case .heartbeatInterval: heartbeatInterval = number(1...Int32.max) ?? heartbeatInterval
        case .assignmentInterval: assignmentInterval = number(0...Int32.max) ?? assignmentInterval
        case .lockDuration: lockDuration = number(1000...3_600_000) ?? lockDuration
        case .deliveryLimit: deliveryLimit = number(2...25).map { Int16($0) } ?? deliveryLimit
        case .maximumLocks: maximumLocks = number(100...10_000) ?? maximumLocks
        case .firstBackoff: firstBackoff = number(0...86_400_000) ?? firstBackoff
        case .backoffMultiplier: backoffMultiplier = number(1...100) ?? backoffMultiplier
        case .longestBackoff: longestBackoff = number(0...86_400_000) ?? longestBackoff
        case .keepsFailedRecords: keepsFailedRecords = text.lowercased() != "false"
        case .offsetReset: offsetReset = OffsetReset(text) ?? offsetReset
        case .isolationLevel: readsCommitted = text != "read_uncommitted"
        case .allowsRenewal: allowsRenewal = text.lowercased() != "false"
        case .deadLetterTopic: deadLetterTopic = text.isEmpty ? nil : text
        case .copiesDeadLetters: copiesDeadLetters = text.lowercased() == "true"
        }
    }

    /// The topic that a group's setting names for dead letters; nil for none, and for other settings.
    package static func deadLetterTopic(setBy name: String, _ value: String?) -> String? {
        guard name == OwnSetting.deadLetterTopic.rawValue, let topic = value?.trimmedSetting,
            !topic.isEmpty
        else { return nil }
        return topic
    }

    /// Why dead letters may not go to a topic of this name; nil if they may.
    package func problem(withDeadLetterTopic name: String) -> String? {
        if let problem = TopicName.problem(with: name) { return problem }
        if name.utf8.starts(with: "__".utf8) {
            return "The name of a dead-letter topic must not begin with '__'."
        }
        if !name.utf8.starts(with: deadLetterPrefix.utf8) {
            return "The name of a dead-letter topic must begin with '\(deadLetterPrefix)' "
                + "(errors.deadletterqueue.topic.name.prefix)."
        }
        return nil
    }
}

extension MetadataImage {
    /// Whether the topic's settings let share groups write dead letters to it.
    package func acceptsDeadLetters(_ topic: String) -> Bool {
        configuration(of: ConfigResource(.topic, topic))[ShareGroupSettings.deadLetterSwitch]?
            .trimmedSetting.lowercased() == "true"
    }

    /// The groups that name a dead-letter topic, in order. They need not exist.
    package var deadLetterTopics: [(group: String, topic: String)] {
        let name = ShareGroupSettings.OwnSetting.deadLetterTopic.rawValue
        var found: [(group: String, topic: String)] = []
        for resource in configurations.keys.from(ConfigResource(.group, "")) {
            guard resource.type == .group else { break }
            if let topic = ShareGroupSettings.deadLetterTopic(
                setBy: name, configuration(of: resource)[name])
            {
                found.append((resource.name, topic))
            }
        }
        return found
    }

    /// A registered broker that would drop dead letters, because it lacks `share.version` 2.
    package var brokerWithoutDeadLetters: BrokerID? {
        brokers.values.first { broker in
            !broker.features.contains { $0.name == "share.version" && $0.maximum >= 2 }
        }?.id
    }
}

extension ShareGroupSettings.OffsetReset {
    /// Parses `earliest`, `latest`, or `by_duration:` and an ISO 8601 duration.
    package init?(_ text: String) {
        let prefix = "by_duration:"
        switch text {
        case "earliest": self = .earliest
        case "latest": self = .latest
        default:
            guard text.hasPrefix(prefix),
                let milliseconds = Self.milliseconds(text.dropFirst(prefix.count).uppercased())
            else { return nil }
            self = .byDuration(milliseconds: milliseconds)
        }
    }

    /// Parses `PnDTnHnMn.nS`, in which any part may be missing. As in Kafka, there are no years,
    /// months or weeks.
    private static func milliseconds(_ duration: String) -> Int64? {
        guard duration.first == "P", duration.count > 1, duration.last != "T" else { return nil }
        var (rest, total) = (duration.dropFirst(), Int64(0))
        let units: KeyValuePairs<Character, Int64> = [
            "D": 86_400_000, "H": 3_600_000, "M": 60_000, "S": 1000,
        ]
        func digits(_ text: Substring) -> Substring { text.prefix { $0.isASCII && $0.isNumber } }
        for (unit, factor) in units {
            if unit == "H", !rest.isEmpty, rest.removeFirst() != "T" { return nil }
            let whole = digits(rest)
            var (after, fraction) = (rest.dropFirst(whole.count), Int64(0))
            if unit == "S", after.first == "." || after.first == "," {
                let decimals = digits(after.dropFirst())
                after = after.dropFirst(1 + decimals.count)
                fraction = Int64((String(decimals) + "000").prefix(3)) ?? 0
            }
            guard after.first == unit else { continue }
            // The bound keeps the sum of the four parts from overflowing.
            guard let count = Int64(whole), count <= Int64.max / 8 / factor else { return nil }
            total += count * factor + fraction
            rest = after.dropFirst()
        }
        return rest.isEmpty ? total : nil
    }
}
