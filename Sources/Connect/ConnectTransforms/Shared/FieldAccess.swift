internal import ApusConnectData
internal import ApusPrimitives

// Kafka's transforms take a struct if there is a schema, and a map if there is none.

extension ConnectDatum {
    /// The entries of a value without a schema.
    func entries() throws -> [ConnectEntry] {
        guard case .map(let entries) = value else { throw mismatch("a map") }
        return entries
    }

    /// One value for each field of the schema.
    ///
    /// - Parameter withDefaults: whether a null field gets its default.
    func fieldValues(withDefaults: Bool) throws -> [ConnectValue] {
        guard case .structure(var values) = value, let fields = schema?.fields,
            fields.count == values.count
        else { throw mismatch("a struct") }
        guard withDefaults else { return values }
        for index in values.indices where values[index].isNull {
            if let preset = fields[index].schema.parts.defaultValue { values[index] = preset }
        }
        return values
    }

    private func mismatch(_ expected: String) -> ConnectError {
        let advice =
            value.isNull
            ? "keep tombstones from it with the predicate RecordIsTombstone and negate=true"
            : "use a converter that yields fields, or HoistField before it"
        return ConnectError(.record, "it needs \(expected), but got \(value.kind); \(advice)")
    }
}

extension ConnectSchema {
    /// A required struct with other fields. It keeps the name, version, documentation and parameters.
    func replacingFields(_ fields: [Field]) throws -> ConnectSchema {
        var names: Set<ExactString> = []
        for field in fields where !names.insert(field.name.exact).inserted {
            throw ConnectError.repeatedField(field.name)
        }
        return with {
            $0.fields = fields
            $0.isOptional = false
            $0.defaultValue = nil
        }
    }

    func requiredIndex(of name: String) throws -> Int {
        guard let index = index(of: name) else { throw ConnectError.missingField(name) }
        return index
    }
}

extension ConnectError {
    static func missingField(_ name: String) -> ConnectError {
        ConnectError(
            .record,
            "the schema has no field \(name.prefix(100)); correct the setting, or choose the records with a predicate"
        )
    }

    static func repeatedField(_ name: String) -> ConnectError {
        ConnectError(
            .record,
            "the result would have two fields named \(name.prefix(100)); rename or exclude one")
    }

    /// Runs `body`, and names the field in what it throws.
    static func naming<Value>(_ field: String, _ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let error as ConnectError {
            throw error.within(field: field)
        }
    }
}

extension [ConnectEntry] {
    /// A missing entry reads as null. Writing adds it.
    subscript(name name: String) -> ConnectValue {
        get { position(of: name).map { self[$0].value } ?? .null }
        set {
            guard let index = position(of: name) else {
                return append(ConnectEntry(.string(name), newValue))
            }
            self[index].value = newValue
        }
    }

    /// Changes the entries of this name. It adds none, because null is not the same as a missing field.
    mutating func change(_ name: String, _ body: (ConnectValue) throws -> ConnectValue) throws {
        for index in indices where self[index].key.text?.exact == name.exact {
            let old = self[index].value
            self[index].value = try ConnectError.naming(name) { try body(old) }
        }
    }

    /// Throws if two entries have the same name.
    func requireDistinctNames() throws {
        var names: Set<ExactString> = []
        for case .string(let name) in map(\.key) where !names.insert(name.exact).inserted {
            throw ConnectError.repeatedField(name)
        }
    }

    private func position(of name: String) -> Int? {
        lastIndex { $0.key.text?.exact == name.exact }
    }
}

extension SettingsReader {
    var replacesNullWithDefault: Bool {
        flag("replace.null.with.default", default: false, "Whether a null field gets its default.")
    }

    var allowsRounding: Bool {
        flag("allow.rounding", default: false, "Whether a value may lose digits.")
    }

    /// A required list with at least one element.
    func names(_ name: String, _ documentation: String) -> [String] {
        let names = list(name, isRequired: true, documentation)
        if names.isEmpty { refuse(name, "it needs at least one element") }
        return names
    }

    /// A required value, which may be empty.
    func presentText(_ name: String, _ documentation: String) -> String {
        isStated(name) && !has(name)
            ? text(name, default: "", documentation) : requiredText(name, documentation)
    }

    /// Whether the setting is there, even if it is blank.
    private func isStated(_ name: String) -> Bool {
        has(name) || unread.contains(exactly: prefix + name)
    }

    /// A required choice.
    func requiredChoice<Choice: RawRepresentable<String> & CaseIterable>(
        _ name: String, or fallback: Choice, _ documentation: String
    ) -> Choice {
        _ = requiredText(name, documentation)
        return choice(name, default: fallback, documentation)
    }
}

extension String {
    /// The trimmed pieces between the separators. There is at least one, and it may be empty.
    func pieces(between separator: Unicode.Scalar) -> [String] {
        let pieces = ConfigurationText.list(self, separator: separator)
        return pieces.isEmpty ? [""] : pieces
    }
}
