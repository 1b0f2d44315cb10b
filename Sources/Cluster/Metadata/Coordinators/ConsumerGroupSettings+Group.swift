/// What can be set for a single group of the new protocol (KIP-848).
extension ConsumerGroupSettings {
    /// Kafka's names. Without a value the node's setting holds, whose name begins with `group.`.
    package enum OwnSetting: String, CaseIterable, Sendable {
        case sessionTimeout = "consumer.session.timeout.ms"
        case heartbeatInterval = "consumer.heartbeat.interval.ms"
        case assignmentInterval = "consumer.assignment.interval.ms"
    }

    /// As they hold for a group that has `own` settings. What the metadata log has from elsewhere
    /// and cannot be is left out; the node's bounds are for those who set something, not for what
    /// is set.
    package func with(_ own: ResourceConfiguration) -> Self {
        if own.isEmpty { return self }
        var result = self
        for setting in OwnSetting.allCases {
            guard let value = own[setting.rawValue].flatMap({ Int32($0.trimmedSetting) }),
                value >= (setting == .assignmentInterval ? 0 : 1)
            else { continue }
            switch setting {
            case .sessionTimeout: result.sessionTimeout = value
            case .heartbeatInterval: result.heartbeatInterval = value
            case .assignmentInterval: result.assignmentInterval = value
            }
        }
        return result
    }
}

extension String {
    /// Settings are kept as they were written, with spaces around them if there were any.
    var trimmedSetting: String {
        let isSpace = { (scalar: Unicode.Scalar) in scalar.value <= 0x20 }
        guard let first = unicodeScalars.firstIndex(where: { !isSpace($0) }),
            let last = unicodeScalars.lastIndex(where: { !isSpace($0) })
        else { return "" }
        return String(unicodeScalars[first...last])
    }
}
