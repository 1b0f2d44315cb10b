internal import ApusWireProtocol

// Apus's own topics ask for syncs themselves, so that they keep them in a cluster that opts out. Kafka has no such setting.

extension KafkaAdmin {
    package static let syncSetting = "acknowledge.after.flush"

    /// Calls `create` with these settings and the one for syncs, and again without that if the cluster refuses it.
    package static func creatingSynced(
        _ settings: [String: String], _ create: @Sendable ([String: String]) async throws -> Void
    ) async throws {
        do {
            try await create(settings.merging([syncSetting: "true"]) { own, _ in own })
        } catch let error as KafkaError where error.code == ErrorCode.invalidConfig.rawValue {
            try await create(settings)
        }
    }

    /// Gives an existing topic the setting for syncs, unless it has one of its own.
    ///
    /// - Returns: a warning if the topic is not synced, and this client may not change that.
    package func requireSync(of topic: String) async throws -> String? {
        var present: Setting?
        do {
            present = try await reading {
                try await admin.settings(of: .topic(topic)).first { $0.name == Self.syncSetting }
            }
            if let present, present.source != .own {
                try await alterSettings(ofTopic: topic, [Self.syncSetting: "true"])
            }
            return nil
        } catch let error as KafkaError
            where [.authorizationFailed, .unknownTopic].contains(error.kind)
        {
            guard present?.value == "false" else { return nil }
            return "a power cut can take acknowledged records of \(topic). Set "
                + "\(Self.syncSetting)=true on it; this program cannot: \(error)"
        }
    }
}
