internal import ApusConnectData
internal import ApusPrimitives

/// The names of fields that a transform's settings give. Used by one task.
///
/// A record may lack such a field, because one transform often serves several tables. But if it has a similar field
/// instead, the setting is probably wrong, and so the record is refused.
///
/// A schema is searched once. A record without one is searched only if it lacks a field.
struct FieldNames {
    /// A name without what people often get wrong.
    private struct Spelling {
        /// The letters and digits in lower case, after any leading underscores, which mark another field.
        let whole: [Character]
        /// The same of what follows the last dot.
        let last: [Character]

        init(_ name: Substring) {
            func folded(_ text: Substring) -> [Character] {
                Array(text.prefix { $0 == "_" })
                    + text.lowercased().filter { $0.isLetter || $0.isNumber }
            }
            whole = folded(name)
            last = folded(name.split(separator: ".").last ?? "")
        }

        /// Two paths that only end alike are different fields.
        func resembles(_ other: Spelling) -> Bool {
            !whole.isEmpty && (whole == other.whole || whole == other.last || last == other.whole)
        }

        /// Short names, and those that differ in a digit, are often different fields.
        func isTypo(of other: Spelling) -> Bool {
            let start = zip(last, other.last).prefix { $0 == $1 }.count
            var own = last[start...]
            var theirs = other.last[start...]
            while let end = own.last, end == theirs.last {
                own.removeLast()
                theirs.removeLast()
            }
            guard own.allSatisfy(\.isLetter), theirs.allSatisfy(\.isLetter) else { return false }
            if own.count == 2 { return last.count >= 4 && own.elementsEqual(theirs.reversed()) }
            return own.count <= 1 && theirs.count <= 1 && min(last.count, other.last.count) >= 5
        }
    }

    private static let longestName = 300

    private let wanted: [(name: String, spellings: [Spelling])]
    /// These fields are meant as they are, with all that is in them.
    private let known: Set<ExactString>
    private let hides: Bool
    /// For each schema, the names that must still be sought among the keys of its maps.
    private var schemas = SchemaCache<[Int]>()
    /// For each field's name, the names that it resembles.
    private var resemblances = NameMemo<[Int]>()

    /// - Parameters:
    ///   - others: further fields that the transform's settings name.
    ///   - hides: whether a miss would leak the field. Then a typing error and each word of a name count too.
    init(_ names: [String], beside others: [String] = [], hides: Bool = false) {
        self.hides = hides
        known = Set((names + others).map(\.exact))
        wanted = names.map { name in
            let text = Self.start(of: name)
            // A properties file has no comments at the end of a line, so such a one becomes part of the name.
            let pieces = text.split { "#!;/".contains($0) || hides && $0.isWhitespace }
            return (name, ([text] + (hides ? pieces : Array(pieces.prefix(1)))).map(Spelling.init))
        }
    }

    /// Throws if a struct or a map lacks one of the fields, and has a similar one.
    mutating func check(_ datum: ConnectDatum) throws {
        if wanted.isEmpty { return }
        let missing =
            if let schema = datum.schema { try check(schema) } else {
                wanted.indices.filter { datum[wanted[$0].name] == nil }
            }
        if !missing.isEmpty { try search(datum.value, for: missing, isNested: false) }
    }

    private mutating func check(_ schema: ConnectSchema) throws -> [Int] {
        if let sought = schemas[schema] { return sought }
        let missing = wanted.indices.filter { schema.index(of: wanted[$0].name) == nil }
        let hasMaps = try search(schema, for: missing, isNested: false)
        let sought = hasMaps && hides ? missing : []
        schemas[schema] = sought
        return sought
    }

    /// Returns whether it has passed a map.
    private mutating func search(_ schema: ConnectSchema, for missing: [Int], isNested: Bool) throws
        -> Bool
    {
        var hasMaps = schema.kind == .map
        for field in schema.fields where isNested || !known.contains(field.name.exact) {
            try compare(field.name, with: missing, isNested: isNested)
            if try search(field.schema, for: missing, isNested: true) { hasMaps = true }
        }
        guard let element = schema.element else { return hasMaps }
        return try search(element, for: missing, isNested: true) || hasMaps
    }

    private mutating func search(_ value: ConnectValue, for missing: [Int], isNested: Bool) throws {
        switch value {
        case .array(let values), .structure(let values):
            for inner in values { try search(inner, for: missing, isNested: true) }
        case .map(let entries):
            for entry in entries {
                let name = entry.key.text ?? ""
                guard isNested || !known.contains(name.exact) else { continue }
                try compare(name, with: missing, isNested: isNested)
                try search(entry.value, for: missing, isNested: true)
            }
        default: break
        }
    }

    private mutating func compare(_ field: String, with missing: [Int], isNested: Bool) throws {
        let resembled = resemblances.value(for: field) { [wanted, hides] in
            let own = Spelling(Self.start(of: field))
            return wanted.indices.filter { index in
                wanted[index].spellings.contains {
                    $0.resembles(own) || hides && $0.isTypo(of: own)
                }
            }
        }
        guard let index = resembled.first(where: missing.contains) else { return }
        let lifting = ", or lift the field with ExtractNewRecordState, ExtractField or Flatten"
        let advice = "correct the setting" + (isNested ? lifting : "")
        throw ConnectError(
            .record,
            "it has no field \"\(wanted[index].name.prefix(100))\", but \(isNested ? "a nested" : "a") field "
                + "\"\(field.prefix(100))\"; \(advice). If that is another field, set the transform's allow.similar.names=true"
        )
    }

    /// Full-width letters and signs, as East Asian keyboards type them, become those of ASCII.
    private static func start(of name: String) -> Substring {
        let scalars = name.unicodeScalars.prefix(longestName).map { scalar in
            (0xff01...0xff5e).contains(scalar.value)
                ? Unicode.Scalar(UInt8(scalar.value - 0xfee0)) : scalar
        }
        return String(String.UnicodeScalarView(scalars))[...]
    }
}

extension SettingsReader {
    /// The check of these names, unless the user has switched it off.
    func fieldNames(_ names: [String], beside others: [String] = [], hides: Bool = false)
        -> FieldNames
    {
        let isAllowed = flag(
            "allow.similar.names", default: false,
            "Whether a record that lacks a named field may have a similar one.")
        return FieldNames(isAllowed ? [] : names, beside: others, hides: hides)
    }
}
