internal import ApusMetadata
package import ApusPrimitives

// Configuration, from the text in a file to the typed values the server works with:
// declarations (this type; `BrokerKeys+*.swift`, `TopicKeys.swift`, `GroupConfiguration.swift`; names taken without effect or
// refused: `KnownKeys.swift`; names for one listener: `ListenerSetting.swift`), file syntax (`PropertiesFile.swift`), checks
// (`ConfigurationLoader*.swift`), typed values (`BrokerConfiguration`, `TopicConfiguration`:
// immutable, a dynamic change makes a new one), what AlterConfigs and DescribeConfigs need
// (`ConfigurationRules`, `ConfigurationDescription.swift`), docs/config.md
// (`ConfigurationDocumentation`), the daemons' arguments (`CommandLine.swift`).

/// One setting of a broker, a topic or a group: its declaration, and what Kafka knows of a setting besides.
///
/// Parsing, validation, DescribeConfigs and docs/config.md all read these; nothing else states a
/// name, a default or a range. The tables are `brokerKeys`, `topicKeys` and `ownGroupKeys`.
package struct ConfigurationKey: Sendable {
    package typealias Kind = SettingDeclaration.Kind
    package typealias Limit = SettingDeclaration.Limit

    package enum Importance: String, Sendable { case high, medium, low }

    /// When a new value of a broker setting can take effect.
    package enum Update: String, Sendable {
        /// Read at start only.
        case readOnly = "read-only"
        /// Changed while running, for one broker or for all (KIP-226).
        case clusterWide = "cluster-wide"
    }

    /// Whether the server acts on the value.
    package enum Effect: Sendable, Equatable {
        case full
        /// Kept, shown and validated, but nothing acts on it; the sentence says what is missing.
        case none(String)
        /// The value at the start counts. A change at run time, which Kafka acts on, is only kept.
        case onlyFromFile
    }

    /// A broker setting that supplies the default of a topic's or a group's, and how its unit
    /// converts.
    package struct Synonym: Sendable {
        package let name: String
        /// What the broker's value is multiplied by; 1 also where it is no number.
        package let factor: Int64
    }

    package let declaration: SettingDeclaration
    package let importance: Importance
    package let update: Update
    package let effect: Effect
    /// Of a topic's or a group's setting: the broker settings behind it, the one that wins first.
    package let synonyms: [Synonym]
    /// Kept out of the documentation and of DescribeConfigs.
    package let isInternal: Bool

    package init(
        _ name: String, _ kind: Kind, default defaultText: String?, limit: Limit = .any,
        _ importance: Importance, update: Update = .readOnly, effect: Effect = .full,
        synonyms: [Synonym] = [], isInternal: Bool = false, _ documentation: String
    ) {
        declaration = SettingDeclaration(
            name, kind, default: defaultText, limit: limit, documentation)
        self.importance = importance
        self.update = update
        self.effect = effect
        self.synonyms = synonyms
        self.isInternal = isInternal
    }

    package var name: String { declaration.name }
    package var kind: Kind { declaration.kind }
    package var defaultText: String? { declaration.defaultText }
    package var limit: Limit { declaration.limit }
    package var documentation: String { declaration.documentation }

    /// Never shown to a client.
    package var isSensitive: Bool { kind == .password }

    /// The line for the operator who sets what has no effect.
    func warning(_ reason: String) -> String { "\(name) has no effect: \(reason)" }

    /// That line, if the setting never has an effect.
    package var warningOfNoEffect: String? {
        guard case .none(let reason) = effect else { return nil }
        return warning(reason)
    }

    /// What is wrong with `text` as this setting's value, or nil.
    package func problem(with text: String) -> String? {
        let most = MetadataLogCodec.stringLimit
        if text.utf8.count > most { return "has \(text.utf8.count) bytes; the limit is \(most)" }
        return declaration.problem(with: text)
    }

    /// The value itself, or where it is a number below the least, that; nil for what is no value.
    package func nearest(_ text: String) -> String? {
        if problem(with: text) == nil { return text }
        guard case .atLeast(let least) = limit, problem(with: "\(least)") == nil,
            let number = Int64(text), number < least
        else { return nil }
        return "\(least)"
    }

    /// `text` without insignificant spaces and letter case, and numbers as Java writes them: what
    /// DescribeConfigs shows.
    package func canonical(_ text: String) -> String {
        switch kind {
        case .boolean: ConfigurationText.trim(text).lowercased()
        case .list: ConfigurationText.list(text).joined(separator: ",")
        case .password: text
        case .string: ConfigurationText.trim(text)
        case .int, .short, .long:
            Int64(ConfigurationText.trim(text)).map { "\($0)" } ?? ConfigurationText.trim(text)
        case .double:
            Double(ConfigurationText.trim(text)).map(ConfigurationText.decimal)
                ?? ConfigurationText.trim(text)
        }
    }
}

extension SettingDeclaration.Limit {
    /// Of a list: replicas as `partition:broker`, or `*` alone for all of them.
    static let replicas = form("partition:broker, or * alone") { ThrottledReplicas($0) != nil }
    /// Where a share group starts.
    static let offsetReset = form("earliest, latest, or by_duration:PnDTnHnMn.nS") {
        ShareGroupSettings.OffsetReset(ConfigurationText.trim($0)) != nil
    }
}
