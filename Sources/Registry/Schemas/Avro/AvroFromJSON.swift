package import ApusJSONText
internal import ApusPrimitives

/// Turns JSON into values of a schema's types. An error's path names the place in the JSON.
///
/// It throws only `SchemaError`, but untyped: that needs less stack in a debug build.
struct AvroFromJSON {
    enum Style {
        /// What `AvroToJSON` writes in either style. A missing field that can be null is null.
        case bare
        /// Avro's JSON encoding.
        case wrapped
        /// The default of a field: a union's value belongs to the first branch that it fits.
        case fieldDefault
    }

    var budget: SchemaBudget
    /// Whether a string that looks like an amount was taken as the bytes of a decimal.
    private(set) var sawQuotedAmount = false
    /// Whether to accept the scalars that Java's reader accepts in a default. The values are then
    /// not for use.
    fileprivate var judgesLikeJava = false
    private let schema: AvroSchema
    private var style: Style
    /// The most that a number has lost in the branch that is being tried. nil unless branches are compared.
    private var rounding: AvroRounding?

    init(_ schema: AvroSchema, _ style: Style, _ budget: SchemaBudget) {
        (self.schema, self.style, self.budget) = (schema, style, budget)
    }

    mutating func value(_ json: JSONValue, as index: AvroSchema.Index, depth: Int)
        throws -> AvroValue
    {
        let type = schema[index]
        switch type.kind {
        case .union: return try union(json, type, depth: depth)
        case .record: return try record(json, type, depth: depth + 1)
        case .array: return try array(json, type, depth: depth + 1)
        case .map: return try map(json, type, depth: depth + 1)
        default: return try leaf(json, type)
        }
    }

    /// nil if the field has no default, or one that does not fit.
    mutating func defaultValue(of field: AvroField, depth: Int) throws -> AvroValue? {
        guard let json = defaultJSON(of: field) else { return nil }
        let outer = exchange(&style, with: .fieldDefault)
        defer { style = outer }
        do { return try value(json, as: field.type, depth: depth) } catch {
            try dismiss(error)
            return nil
        }
    }

    private func defaultJSON(of field: AvroField) -> JSONValue? {
        let json = schema.defaultJSON(of: field)
        // Java reads "NaN" and the infinities only if they are a field's whole default.
        guard judgesLikeJava, schema[field.type].isFloatingPoint, let text = json?.text,
            Self.special[text] != nil
        else { return json }
        return .number("0")
    }

    /// Goes on after a value that does not fit, but not after a limit.
    private mutating func dismiss(_ error: any Error) throws {
        if (error as? SchemaError)?.kind != .invalidData { throw error }
        try budget.spend(16)
    }

    private mutating func enter(_ json: JSONValue, _ type: AvroType, depth: Int) throws {
        guard JSONSort(json) == JSONSort(type) else { throw mismatch(json, type) }
        try budget.check(depth: depth)
        // Defaults can repeat each other, so their values count for more than those that were sent.
        try budget.spend((style == .fieldDefault ? 4 : 1) * (1 + type.parts.fields.count))
        guard type.kind == .record, style != .fieldDefault, let members = json.members else {
            return
        }
        try requireFields(members, of: type)
    }

    private mutating func array(_ json: JSONValue, _ type: AvroType, depth: Int)
        throws -> AvroValue
    {
        try enter(json, type, depth: depth)
        var values: [AvroValue] = []
        for item in json.elements ?? [] {
            do { values.append(try value(item, as: type.element, depth: depth)) } catch {
                throw Self.located(error, at: values.count)
            }
        }
        return .array(values)
    }

    private mutating func map(_ json: JSONValue, _ type: AvroType, depth: Int)
        throws -> AvroValue
    {
        try enter(json, type, depth: depth)
        var entries: [(key: String, value: AvroValue)] = []
        for member in json.members ?? JSONMembers() {
            do {
                entries.append(
                    (member.name, try value(member.value, as: type.element, depth: depth)))
            } catch {
                throw Self.located(error, at: member.name)
            }
        }
        return .map(entries)
    }

    private mutating func record(_ json: JSONValue, _ type: AvroType, depth: Int)
        throws -> AvroValue
    {
        try enter(json, type, depth: depth)
        let outer = style
        defer { style = outer }
        var values: [AvroValue] = []
        do {
            while let (member, index) = try field(values.count, of: type, in: json, outer) {
                values.append(try value(member, as: index, depth: depth))
            }
        } catch {
            throw located(error, inField: values.count, of: type, outer)
        }
        return .record(values)
    }

    /// The JSON and the type of a field; nil after the last. Sets the style in which to read it.
    private mutating func field(
        _ position: Int, of record: AvroType, in json: JSONValue, _ outer: Style
    ) throws -> (JSONValue, AvroSchema.Index)? {
        style = outer
        guard position < record.parts.fields.count else { return nil }
        let field = record.parts.fields[position]
        if let member = json[field.name] { return (member, field.type) }
        if let value = defaultJSON(of: field) {
            style = .fieldDefault
            return (value, field.type)
        }
        let type = schema[field.type]
        guard style == .bare, type.kind == .union, type.parts.positions["null"] != nil else {
            throw invalid("the field is missing, and it has no default")
        }
        return (.null, field.type)
    }

    private func located(
        _ error: any Error, inField position: Int, of record: AvroType, _ outer: Style
    )
        -> any Error
    {
        let isOfDefault = style != outer && (error as? SchemaError)?.kind == .invalidData
        let cause =
            isOfDefault ? invalid("the field is missing, and its default does not fit") : error
        return Self.located(cause, at: record.parts.fields[position].name)
    }

    private static func located(_ error: any Error, at place: some CustomStringConvertible)
        -> any Error
    {
        SchemaError(wrapping: error, as: .invalidData).within(place)
    }

    /// A member that is not a field would be lost.
    private func requireFields(_ members: JSONMembers, of type: AvroType) throws {
        guard let stranger = members.first(where: { type.parts.positions[$0.name] == nil })?.name
        else { return }
        let nearest = NearestName.find(stranger, among: type.parts.fields.prefix(500).map(\.name))
        let hint = nearest.map { "; did you mean '\($0)'?" } ?? ""
        throw invalid("\(type.title) has no field '\(stranger.abridged)'\(hint)")
    }

    // MARK: Unions

    private mutating func union(_ json: JSONValue, _ type: AvroType, depth: Int) throws
        -> AvroValue
    {
        let inner: JSONValue
        var branches: [(Int, AvroSchema.Index)]
        (inner, branches) = try choices(for: json, type)
        let isOnly = branches.count == 1
        if !isOnly, style == .bare {
            return try closest(inner, among: branches, type, depth: depth)
        }
        while let (branch, index) = branches.popLast() {
            do { return .union(branch: branch, try value(inner, as: index, depth: depth)) } catch {
                if isOnly { throw error }
                try dismiss(error)
            }
        }
        throw mismatch(json, type)
    }

    /// The value in the first branch that holds its numbers exactly, or else in the one that rounds them least.
    private mutating func closest(
        _ json: JSONValue, among branches: [(Int, AvroSchema.Index)], _ union: AvroType, depth: Int
    ) throws -> AvroValue {
        let outer = rounding
        var best: (value: AvroValue, rounding: AvroRounding)?
        var branches = branches
        while best?.rounding != .exact, let (branch, index) = branches.popLast() {
            rounding = .exact
            do {
                let found = try value(json, as: index, depth: depth)
                if let rounding, best.map({ rounding < $0.rounding }) ?? true {
                    best = (.union(branch: branch, found), rounding)
                }
            } catch {
                try dismiss(error)
            }
        }
        rounding = outer.map { max($0, best?.rounding ?? .exact) }
        guard let best else { throw mismatch(json, union) }
        return best.value
    }

    /// The JSON of the union's value, and the branches to try with their types, the first one last.
    private mutating func choices(for json: JSONValue, _ union: AvroType) throws -> (
        JSONValue, [(Int, AvroSchema.Index)]
    ) {
        let children = union.parts.children
        if json.isNull, let null = union.parts.positions["null"] {
            return (json, [(null, children[null])])
        }
        if style != .fieldDefault, let members = json.members, members.count == 1,
            let only = members.first, let branch = union.parts.positions[only.name]
        {
            return (only.value, [(branch, children[branch])])
        }
        if style == .wrapped {
            let names = labels(of: union)
            throw invalid("a union's value must be null or {\"BRANCH\": value}; it has \(names)")
        }
        try budget.spend(children.count)
        return (json, candidates(for: json, union).reversed().map { ($0, children[$0]) })
    }

    /// The branches to try, in order.
    private func candidates(for json: JSONValue, _ union: AvroType) -> [Int] {
        let sorts = union.parts.children.map { JSONSort(schema[$0]) }
        let same = sorts.indices.filter { sorts[$0] == JSONSort(json) }
        // "NaN" and the bytes of a decimal are strings too.
        guard json.text != nil else { return same }
        let all = same + sorts.indices.filter { sorts[$0] == .number }
        return style == .fieldDefault ? all.sorted() : all
    }

    private func labels(of union: AvroType) -> String {
        let labels = union.parts.children.prefix(10).map { schema[$0].label.abridged }
        return
            "[\(labels.joined(separator: ", "))\(union.parts.children.count > 10 ? ", ..." : "")]"
    }

    // MARK: Scalars

    private mutating func leaf(_ json: JSONValue, _ type: AvroType) throws -> AvroValue {
        try budget.spend(1 + (json.text ?? json.numberText ?? "").utf8.count / 16)
        guard let value = scalar(json, type) else { throw mismatch(json, type) }
        if style == .wrapped, json.text.map(type.looksLikeAmount) == true { sawQuotedAmount = true }
        if let before = rounding, style == .bare, let text = json.numberText {
            rounding = max(before, AvroRounding(text, as: value))
        }
        return value
    }

    private func scalar(_ json: JSONValue, _ type: AvroType) -> AvroValue? {
        if judgesLikeJava {
            // Java pads or truncates bytes, and takes no number for a decimal.
            if type.kind == .bytes || type.kind == .fixed { return json.text.map { _ in .null } }
            if type.isFloatingPoint { return json.numberText.map { _ in .null } }
        }
        switch (type.kind, json) {
        case (.null, .null): return .null
        case (.boolean, .bool(let flag)): return .boolean(flag)
        case (.int, .number(let text)):
            return Self.integer(text).flatMap { Int32(exactly: $0) }.map { .integer(Int64($0)) }
        case (.long, .number(let text)): return Self.integer(text).map(AvroValue.integer)
        case (.float, .number(let text)):
            return Float(text).flatMap { $0.isFinite ? .float($0) : nil }
        case (.double, .number(let text)):
            return Double(text).flatMap { $0.isFinite ? .double($0) : nil }
        case (.float, .string(let text)): return Self.special[text.exact].map { .float(Float($0)) }
        case (.double, .string(let text)): return Self.special[text.exact].map(AvroValue.double)
        case (.string, .string(let text)): return .string(text)
        case (.enumeration, .string(let text)):
            return type.parts.positions[text].map(AvroValue.symbol)
        case (.bytes, .number(let text)), (.fixed, .number(let text)):
            return AvroDecimal(text)?.bytes(as: type).map(AvroValue.bytes)
        case (.bytes, .string(let text)), (.fixed, .string(let text)):
            if style == .bare, type.couldTakeForNumber(text) { return nil }
            if type.logical == .uuid, let id = SchemaGUID(text: text) {
                return .bytes(Bytes(id.bytes))
            }
            let bytes = text.unicodeScalars.compactMap { UInt8(exactly: $0.value) }
            let isWhole = bytes.count == text.unicodeScalars.count
            guard isWhole, type.kind == .bytes || bytes.count == type.parts.size else { return nil }
            return .bytes(Bytes(bytes))
        default: return nil
        }
    }

    private static let special: [ExactString: Double] = [
        "NaN": .nan, "Infinity": .infinity, "-Infinity": -.infinity,
    ]

    /// Also reads 1.0 and 1e3, but never rounds.
    private static func integer(_ text: String) -> Int64? {
        Int64(text) ?? AvroDecimal(text)?.integer
    }

    private func mismatch(_ json: JSONValue, _ type: AvroType) -> SchemaError {
        var wanted = type.title
        switch (type.kind, type.logical) {
        case (.union, _): wanted = "one of \(labels(of: type))"
        case (_, .decimal(let precision, let scale)?):
            wanted = "a decimal of precision \(precision) and scale \(scale)"
            if style == .bare, json.text != nil { wanted += ", without quotes" }
        case (.enumeration, _):
            let symbols = type.parts.symbols.prefix(20).joined(separator: ", ").abridged
            wanted = "a symbol of \(wanted) (\(symbols))"
        case (.bytes, _): wanted = "bytes, as a string of U+0000 to U+00FF"
        case (.fixed, _): wanted = "\(type.parts.size) bytes, as a string of U+0000 to U+00FF"
        default: break
        }
        let found = json.numberText?.abridged ?? json.text.map { "\"\($0.abridged)\"" } ?? json.kind
        return invalid("expected \(wanted), found \(found)")
    }

    private func invalid(_ message: String) -> SchemaError { SchemaError(.invalidData, message) }
}

extension AvroSchema {
    /// The value of a field's default; nil if it has none, or one that does not fit.
    package func defaultValue(of field: AvroField, budget: inout SchemaBudget) throws(SchemaError)
        -> AvroValue?
    {
        try defaultValue(of: field, likeJava: false, &budget)
    }

    /// Reads JSON that is written like a field's default.
    package func value(of json: JSONValue, as index: Index, budget: inout SchemaBudget) throws
        -> AvroValue
    {
        var input = AvroFromJSON(self, .fieldDefault, budget)
        defer { budget = input.budget }
        return try input.value(json, as: index, depth: 0)
    }

    /// Whether a field has a default that Java's reader can use. It decides compatibility.
    func hasValidDefault(_ field: AvroField, budget: inout SchemaBudget) throws(SchemaError) -> Bool
    {
        try defaultValue(of: field, likeJava: true, &budget) != nil
    }

    private func defaultValue(of field: AvroField, likeJava: Bool, _ budget: inout SchemaBudget)
        throws(SchemaError) -> AvroValue?
    {
        var input = AvroFromJSON(self, .fieldDefault, budget)
        input.judgesLikeJava = likeJava
        defer { budget = input.budget }
        do { return try input.defaultValue(of: field, depth: 0) } catch {
            throw SchemaError(wrapping: error, as: .invalidData)
        }
    }
}
