internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

extension SettingsReader {
    /// Makes the plug-in that a setting names, with the settings that begin with `prefix`.
    fileprivate func make<Product>(
        _ noun: String, named stated: String, by setting: String,
        among plugins: [ConnectPlugin<Product>],
        prefix: String
    ) -> Product? {
        if let plugin = plugins.first(where: { $0.isNamed(stated) }) {
            return plugin.make(scoped(prefix))
        }
        refuse(
            setting,
            "Apus has no \(noun) \(stated.prefix(200)); Kafka Connect runs on Apus, and can load that class"
        )
        // Its other settings cannot be judged.
        _ = all(beginningWith: prefix)
        return nil
    }
}

/// A connector's transforms, in order. Used by one task.
struct TransformChain {
    private struct Step {
        let alias: String
        let transform: any RecordTransform
        let applies: RecordPredicate?
        /// Whether its purpose may be to keep a field out of all topics.
        let hides: Bool
        /// It is meant for the fields of rows, and a truncation that was kept has none.
        let skipsTruncations: Bool
    }

    private var steps: [Step] = []

    init(_ settings: SettingsReader) {
        var predicates: [ExactString: RecordPredicate] = [:]
        let known = settings.list("predicates", "The aliases of the predicates.").prefix(100)
        for alias in known {
            let type = "predicates.\(alias).type"
            predicates[alias] = settings.make(
                "predicate", named: settings.requiredText(type, "The predicate's class."), by: type,
                among: ConnectPlugins.predicates, prefix: "predicates.\(alias).")
        }
        let aliases = settings.list("transforms", "The aliases of the transforms, in order.")
        if aliases.count > 100 { settings.refuse("transforms", "a connector may have 100") }
        var isUnwrapped = false
        for (index, alias) in aliases.prefix(100).enumerated()
        where !aliases[..<index].contains(exactly: alias) {
            let own = settings.scoped("transforms.\(alias).")
            let type = own.requiredText("type", "The transform's class.")
            let name = own.optionalText("predicate", "The predicate that chooses its records.")
            let isNegated = own.flag("negate", default: false, "Whether it gets the other records.")
            if name.map(known.contains(exactly:)) ?? !isNegated == false {
                own.refuse("predicate", "it must be one of the aliases in predicates")
            }
            guard
                let transform = own.make(
                    "transform", named: type, by: "type", among: ConnectPlugins.transforms,
                    prefix: "")
            else { continue }
            let test = name.flatMap { predicates[$0] }
            steps.append(
                Step(
                    alias: alias, transform: transform,
                    applies: test.map { test in { test($0) != isNegated } },
                    hides: Self.hides(type),
                    skipsTruncations: isUnwrapped
                        && (type.contains("$") || type.hasSuffix("ValueToKey"))))
            if type.hasSuffix("ExtractNewRecordState") || type.hasSuffix("UnwrapFromEnvelope") {
                isUnwrapped = true
            }
        }
        // Kafka Connect does not look at an alias that its list lacks.
        let listed = aliases.map { "transforms.\($0)." } + known.map { "predicates.\($0)." }
        let unlisted = settings.unread.filter { name in
            (name.hasPrefix("transforms.") || name.hasPrefix("predicates."))
                && !listed.contains(where: name.hasPrefix)
        }
        for name in unlisted {
            if name.hasPrefix("transforms."), name.hasSuffix(".type"),
                Self.wouldHide(settings.scoped(String(name.dropLast("type".count))))
            {
                settings.refuse(
                    name,
                    "its alias is not in transforms, so the fields that it is to hide would pass; "
                        + "add the alias there, or remove its settings")
            } else {
                settings.ignore(name)
            }
        }
    }

    private static func hides(_ type: String) -> Bool {
        type.contains("MaskField") || type.contains("ReplaceField")
    }

    /// Takes the settings of one transform. One that only renames hides nothing.
    private static func wouldHide(_ own: SettingsReader) -> Bool {
        hides(own.peek("type") ?? "")
            && ["fields", "exclude", "blacklist", "include", "whitelist"].contains(where: own.has)
    }

    /// Returns false if the record is dropped. After an error it is as the steps before have left it, or has no contents if
    /// a later step would have hidden some.
    func apply(to record: inout ConnectRecord) throws(ConnectError) -> Bool {
        for (index, step) in steps.enumerated() where step.applies?(record) != false {
            if step.skipsTruncations, record.value.changeOperation == "t" { continue }
            do {
                guard let changed = try step.transform.apply(record) else { return false }
                record = changed
            } catch {
                if steps[index...].contains(where: \.hides) {
                    record = ConnectRecord(topic: record.topic, value: .null)
                }
                throw ConnectError(.record, "the transform \(step.alias): \(error)")
            }
        }
        return true
    }
}

/// A connector's three converters. Used by one task.
///
/// Its methods throw `ConverterNeed`, or a `ConnectError`.
final class RecordConversion {
    private static let parts = ["key", "value", "header"]

    private let key: any RecordConverter
    private let value: any RecordConverter
    private let header: any RecordConverter
    /// A source often gives all its records the same array of headers.
    private var lastHeaders: (given: [ConnectHeader], encoded: [LogHeader]) = ([], [])

    /// As in Kafka Connect, a connector that names no converter gets the worker's, with the worker's settings only.
    ///
    /// - Returns: a sentence for each converter whose settings are dropped.
    static func addDefaults(_ defaults: ConnectSettings, to settings: inout ConnectSettings)
        -> [String]
    {
        var notices: [String] = []
        for name in parts.map({ $0 + ".converter" }) where settings[name]?.isEmpty != false {
            let dropped = settings.pairs.map(\.name).filter { $0.hasPrefix(name + ".") }
            for own in dropped { settings[own] = nil }
            for (key, value) in defaults.pairs where key == name || key.hasPrefix(name + ".") {
                settings[key] = value
            }
            if dropped.isEmpty { continue }
            notices.append(
                "\(dropped.joined(separator: ", ")) has no effect unless the connector sets \(name) too"
            )
        }
        return notices
    }

    init(_ settings: SettingsReader) {
        let all = Self.parts.map { part -> any RecordConverter in
            let name = part + ".converter"
            let plugins =
                part == "header" ? ConnectPlugins.headerConverters : ConnectPlugins.converters
            let stated =
                settings.optionalText(name, "The class that converts each \(part).")
                ?? plugins[0].classNames[0]
            // Configurations often keep these from another converter, and Kafka Connect ignores them.
            defer {
                settings.scoped(name + ".").ignore(
                    "schemas.enable", "schemas.enabled", "schema.enable", "schema.registry.*",
                    "basic.auth.*")
            }
            return settings.make(
                "converter", named: stated, by: name, among: plugins, prefix: name + ".")
                ?? plugins[0].make(SettingsReader(ConnectSettings(), host: settings.host))
        }
        (key, value, header) = (all[0], all[1], all[2])
    }

    func encode(_ record: ConnectRecord) throws -> NewRecord {
        func bytes(
            _ part: @autoclosure () -> String, _ datum: ConnectDatum,
            _ converter: any RecordConverter
        ) throws
            -> RecordBytes?
        {
            do {
                return try converter.encode(datum, topic: record.topic).map(RecordBytes.init)
            } catch {
                throw Self.naming(part(), in: error)
            }
        }
        // Only the addresses are compared. An array that shares its memory with the kept one is that one.
        let areKnown = unsafe record.headers.withUnsafeBufferPointer { given in
            unsafe lastHeaders.given.withUnsafeBufferPointer {
                unsafe $0.baseAddress == given.baseAddress
            }
        }
        if !areKnown {
            let encoded = try record.headers.map {
                LogHeader($0.name, try bytes("header \($0.name)", $0.datum, header))
            }
            lastHeaders = (record.headers, encoded)
        }
        return NewRecord(
            try bytes("value", record.value, value), key: try bytes("key", record.key, key),
            headers: lastHeaders.encoded,
            timestamp: record.timestamp)
    }

    func decode(_ raw: LogRecord, of partition: EventPartition) throws -> ConnectRecord {
        func datum(
            _ part: @autoclosure () -> String, _ bytes: RecordBytes?,
            _ converter: any RecordConverter
        ) throws
            -> ConnectDatum
        {
            do { return try converter.decode(bytes?.bytes, of: raw, topic: partition.topic) } catch
            {
                throw Self.naming(part(), in: error)
            }
        }
        // A compacted topic takes no record without a key, so a truncation has an empty one there.
        let ownKey =
            raw.key?.count == 0
            ? (try? datum("key", raw.key, key)) ?? .null : try datum("key", raw.key, key)
        return ConnectRecord(
            topic: partition.topic, partition: partition.partition, key: ownKey,
            value: try datum("value", raw.value, value),
            timestamp: raw.timestamp < 0 ? nil : raw.timestamp,
            headers: try raw.headers.map {
                ConnectHeader($0.name, try datum("header \($0.name)", $0.value, header))
            },
            origin: ConnectRecord.Origin(partition, raw))
    }

    /// Calls `convert` again after each need that it has thrown.
    static nonisolated(nonsending) func fulfilling<Value>(_ convert: () throws -> Value)
        async throws -> Value
    {
        for _ in 0..<100 {
            do { return try convert() } catch let need as ConverterNeed { try await need.fulfil() }
        }
        throw ConnectError(.outage, "a converter keeps asking for what it has fetched")
    }

    private static func naming(_ part: String, in error: any Error) -> any Error {
        if error is ConverterNeed { return error }
        return ConnectError(
            (error as? ConnectError)?.kind ?? .record, "its \(part.prefix(100)): \(error)")
    }
}
