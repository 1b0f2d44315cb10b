internal import ApusAudit
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// A topic, broker or group, as a request for its settings names it.
struct SettingOwner {
    let type: Int8
    let name: String

    func settings(in image: MetadataImage) -> ResourceConfiguration {
        ConfigResourceType(rawValue: type).map { image.configuration(of: ConfigResource($0, name)) }
            ?? .empty
    }

    func change(_ action: String, _ setting: String, from old: String?, to new: String?)
        -> AuditChange
    {
        let isKnown = isKnownAsHarmless(setting)
        func shown(_ value: String) -> String {
            // A URL may have a password before its host, or in its query.
            let mayHaveLogin = value.utf8.contains {
                $0 == UInt8(ascii: "@") || $0 == UInt8(ascii: "?")
            }
            return isKnown && !mayHaveLogin ? value : AuditChange.hidden
        }
        return AuditChange(
            action, word, name, key: setting, from: old.map(shown), to: new.map(shown))
    }

    private var word: String {
        switch ConfigResourceType(rawValue: type) {
        case .topic?: "topic"
        case .broker?: "broker"
        case .brokerLogger?: "broker-logger"
        case .clientMetrics?: "client-metrics"
        case .group?: "group"
        case nil: "unknown"
        }
    }

    /// A setting that is not declared may be a misspelt password.
    private func isKnownAsHarmless(_ setting: String) -> Bool {
        switch ConfigResourceType(rawValue: type) {
        case .topic?: ConfigurationKey.topic(setting)?.isSensitive == false
        case .broker?: ConfigurationKey.broker(setting)?.isSensitive == false
        case .group?: ConfigurationKey.group(setting)?.isSensitive == false
        case .brokerLogger?: setting == "root"
        case .clientMetrics?, nil: false
        }
    }
}

extension IncrementalAlterConfigsRequest {
    private static let actions = ["set", "unset", "append", "subtract"]

    var isChange: Bool { !validateOnly }

    func list(
        into changes: inout AuditChanges, _ response: IncrementalAlterConfigsResponse,
        before image: MetadataImage
    ) {
        var codes = ResultCodes()
        for result in response.responses {
            codes[result.resourceName, Int32(result.resourceType)] = result.errorCode
        }
        for resource in resources {
            let owner = SettingOwner(type: resource.resourceType, name: resource.resourceName)
            let (old, code) = (owner.settings(in: image), codes[owner.name, Int32(owner.type)])
            for setting in resource.configs {
                let operation = Int(setting.configOperation)
                let action =
                    Self.actions.indices.contains(operation) ? Self.actions[operation] : "unknown"
                changes.add(
                    owner.change(
                        action, setting.name, from: old[setting.name],
                        to: action == "unset" ? nil : setting.value),
                    code: code)
            }
        }
    }
}

/// It also removes the settings that it does not name.
extension AlterConfigsRequest {
    var isChange: Bool { !validateOnly }

    func list(
        into changes: inout AuditChanges, _ response: AlterConfigsResponse,
        before image: MetadataImage
    ) {
        var codes = ResultCodes()
        for result in response.responses {
            codes[result.resourceName, Int32(result.resourceType)] = result.errorCode
        }
        for resource in resources {
            let owner = SettingOwner(type: resource.resourceType, name: resource.resourceName)
            let (old, code) = (owner.settings(in: image), codes[owner.name, Int32(owner.type)])
            for setting in resource.configs {
                let action = setting.value == nil ? "unset" : "set"
                changes.add(
                    owner.change(action, setting.name, from: old[setting.name], to: setting.value),
                    code: code)
            }
            let named = resource.configs.map(\.name).exactSet
            for setting in old.settings where !named.contains(setting.name.exact) {
                changes.add(
                    owner.change("unset", setting.name, from: setting.value, to: nil), code: code)
            }
        }
    }
}
