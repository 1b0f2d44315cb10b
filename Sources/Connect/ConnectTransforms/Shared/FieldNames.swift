internal import ApusConnectData
internal import ApusPrimitives

/// The names of fields that a transform's settings give. Used by one task.
///
/// A record may lack such a field, because one transform often serves several tables. But if it has a similar field
/// instead, the setting is probably wrong, and so the record is refused.
///
/// A transform that hides a field also refuses a record with a *namesake*, which it would pass: a field of the same name
/// that is nested, or in another case.
///
/// A schema is searched once. A record without one is searched only if it lacks a field, or the transform hides one.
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

    /// What one record is searched for, as indices of `wanted`.
    private struct Search {
        /// No similar field may be there.
        let missing: [Int]
        /// No namesake may be there.
        let hidden: [Int]

        var isEmpty: Bool { missing.isEmpty && hidden.isEmpty }
    }

    private static let longestName = 300
    /// In a change event, these names mean its own fields, though its source and its rows may have them too.
    private static let envelopeFields =
        ["before", "after", "source", "transaction", "op", "ts_ms", "ts_us", "ts_ns"].exactSet

    private let wanted: [(name: String, spellings: [Spelling], namesakes: [[Character]])]
    /// These fields are meant as they are, with all that is in them.
    private let known: Set<ExactString>
    private let hides: Bool
    private let hidden: [Int]
    private let hiddenInEnvelopes: [Int]
    /// For each schema, what must still be sought among the keys of its maps.
    private var schemas = SchemaCache<Search>()
    /// For each field's name, the names that it resembles, and those whose namesake it is.
    private var resemblances = NameMemo<(similar: [Int], same: [Int])>()

    /// - Parameters:
    ///   - others: further fields that the transform's settings name.
    ///   - hides: whether a miss would leak the field. Then a typing error and each word of a name count too.
    init(_ names: [String], beside others: [String] = [], hides: Bool = false) {
        self.hides = hides
        known = Set((names + others).map(\.exact))
        hidden = hides ? Array(names.indices) : []
        hiddenInEnvelopes = hidden.filter { !Self.envelopeFields.contains(names[$0].exact) }
        wanted = names.map { name in
            let text = Self.start(of: name)
            // A properties file has no comments at the end of a line, so such a one becomes part of the name.
            let pieces = text.split { "#!;/".contains($0) || hides && $0.isWhitespace }
            let texts = [text] + (hides ? pieces : Array(pieces.prefix(1)))
            var namesakes = [Spelling(text).whole]
            // A flattened change event has each column twice.
            if text.hasPrefix("after"), text.dropFirst(5).first?.isPunctuation == true {
                namesakes.append(Array("before") + namesakes[0].dropFirst(5))
            }
            return (name, texts.map(Spelling.init), namesakes.filter { !$0.isEmpty })
        }
    }

    /// Throws if a struct or a map lacks one of the fields and has a similar one, or has a namesake of a hidden one.
    mutating func check(_ datum: ConnectDatum) throws {
        if wanted.isEmpty { return }
        let sought: Search
        if let schema = datum.schema {
            sought = try check(schema)
        } else {
            let isEnvelope = hidden.count != hiddenInEnvelopes.count && datum.changeOperation != nil
            sought = Search(
                missing: wanted.indices.filter { datum[wanted[$0].name] == nil },
                hidden: isEnvelope ? hiddenInEnvelopes : hidden)
        }
        if sought.isEmpty { return }
        guard let fields = datum.schema?.fields, case .structure(let values) = datum.value else {
            return try search(datum.value, for: sought, isNested: false)
        }
        for (field, value) in zip(fields, values) where !known.contains(field.name.exact) {
            try search(value, for: sought, isNested: true)
        }
    }

    private mutating func check(_ schema: ConnectSchema) throws -> Search {
        if let sought = schemas[schema] { return sought }
        let all = Search(
            missing: wanted.indices.filter { schema.index(of: wanted[$0].name) == nil },
            hidden: schema.isEnvelope ? hiddenInEnvelopes : hidden)
        let hasMaps = try search(schema, for: all, isNested: false)
        let sought = hasMaps && hides ? all : Search(missing: [], hidden: [])
        schemas[schema] = sought
        return sought
    }

    /// Returns whether it has passed a map.
    private mutating func search(_ schema: ConnectSchema, for sought: Search, isNested: Bool) throws
        -> Bool
    {
        var hasMaps = schema.kind == .map
        for field in schema.fields where isNested || !known.contains(field.name.exact) {
            try compare(field.name, with: sought, isNested: isNested)
            if try search(field.schema, for: sought, isNested: true) { hasMaps = true }
        }
        guard let element = schema.element else { return hasMaps }
        return try search(element, for: sought, isNested: true) || hasMaps
    }

    private mutating func search(_ value: ConnectValue, for sought: Search, isNested: Bool) throws {
        switch value {
        case .array(let values), .structure(let values):
            for inner in values { try search(inner, for: sought, isNested: true) }
        case .map(let entries):
            for entry in entries {
                let name = entry.key.text ?? ""
                guard isNested || !known.contains(name.exact) else { continue }
                try compare(name, with: sought, isNested: isNested)
                try search(entry.value, for: sought, isNested: true)
            }
        default: break
        }
    }

    private mutating func compare(_ field: String, with sought: Search, isNested: Bool) throws {
        let found = resemblances.value(for: field) { [wanted, hides] in
            let own = Spelling(Self.start(of: field))
            let similar = wanted.indices.filter { index in
                wanted[index].spellings.contains {
                    $0.resembles(own) || hides && $0.isTypo(of: own)
                }
            }
            let same = wanted.indices.filter { index in
                wanted[index].namesakes.contains { $0 == own.whole || $0 == own.last }
            }
            return (similar, same)
        }
        let missed = found.similar.first(where: sought.missing.contains)
        guard let index = missed ?? found.same.first(where: sought.hidden.contains) else { return }
        let name = "\"\(wanted[index].name.prefix(100))\""
        let other = "\(isNested ? "a nested" : "a") field \"\(field.prefix(100))\""
        let lifting = ", or lift the field with ExtractNewRecordState, ExtractField or Flatten"
        let problem =
            missed == nil
            ? "it hides \(name), but would pass \(other); name that too\(isNested ? ", after a Flatten" : ""), or drop it first"
            : "it has no field \(name), but \(other); correct the setting\(isNested ? lifting : "")"
        throw ConnectError(
            .record,
            "\(problem). If that is another field, set the transform's allow.similar.names=true")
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
            "Whether a record may have a field whose name is similar to a given one.")
        return FieldNames(isAllowed ? [] : names, beside: others, hides: hides)
    }
}
