internal import ApusJSONText
internal import ApusPrimitives

/// One schema or subschema, in a form that is the same for all drafts. Other nodes are indexes into
/// its `JSONSchemaGraph`.
struct JSONSchemaNode: Sendable {
    /// `anyOf` or `oneOf`.
    struct Choice: Sendable {
        var isExclusive: Bool
        var branches: [Int]
    }

    struct Condition: Sendable {
        var test: Int
        var then: Int
        var otherwise: Int
    }

    struct Containment: Sendable {
        var node: Int
        var minimum: BigDecimal
        var maximum: BigDecimal?
        /// Whether `unevaluatedItems` passes over the items that match.
        var evaluates: Bool
    }

    /// The last part of its place in the document, such as the name of a definition.
    var label = ""
    /// The document, or the part of one with an `$id`, that it lies in.
    var resource = 0
    var hasDefault = false
    /// Its keywords as they are written, also those that no draft defines.
    var keywords = JSONMembers()
    /// The further steps that each visit takes, for hashing and comparing its names and numbers.
    var weight = 0

    var kinds: JSONKinds?
    /// `enum` and `const`, by `JSONValue.identity`.
    var values: Members<JSONValue>?
    var bounds: [JSONBound] = []
    var multipleOf: BigDecimal?
    var pattern: String?

    var properties = Members<Int>()
    var patternProperties = Members<Int>()
    var additionalProperties: Int?
    var unevaluatedProperties: Int?
    var propertyNames: Int?
    var required: [String] = []
    var dependentRequired = Members<[String]>()
    var dependentSchemas = Members<Int>()

    var prefixItems: [Int] = []
    /// For the items after `prefixItems`.
    var items: Int?
    var unevaluatedItems: Int?
    var contains: Containment?
    var hasUniqueItems = false

    /// With the target of `$ref`.
    var allOf: [Int] = []
    /// A `$dynamicRef` or `$recursiveRef`: its anchor, and its target if no outer resource has that.
    var dynamic: (anchor: String, target: Int)?
    var choices: [Choice] = []
    var not: Int?
    var condition: Condition?
    /// It stands for the meta-schema of this draft, and accepts the draft's schemas.
    var metaSchema: JSONSchemaDraft?

    mutating func weigh() {
        let names = [
            required, properties.names, patternProperties.names, dependentSchemas.names,
            dependentRequired.names, dependentRequired.all.flatMap(\.value), [pattern ?? ""],
        ]
        let digits =
            (bounds.map(\.limit) + [contains?.minimum ?? .zero, contains?.maximum ?? .zero]).map(
                \.digits.count)
        weight = (names.joined().map(\.utf8.count) + digits).reduce(0, +) / 256
    }

    /// All that must hold for the same value, if references are taken as static.
    var conjuncts: [Int] { dynamic.map { allOf + [$0.target] } ?? allOf }

    /// Whether something other than `properties` decides about names.
    var coversOtherNames: Bool {
        !patternProperties.isEmpty || additionalProperties != nil || unevaluatedProperties != nil
    }

    /// The kinds of value that its keywords are about.
    var impliedKinds: JSONKinds {
        var kinds = JSONKinds(bounds.map(\.measure.kinds))
        if multipleOf != nil { kinds.insert(.number) }
        if pattern != nil { kinds.insert(.string) }
        let hasDependencies = !dependentRequired.isEmpty || !dependentSchemas.isEmpty
        if !properties.isEmpty || !required.isEmpty || coversOtherNames || propertyNames != nil
            || hasDependencies
        {
            kinds.insert(.object)
        }
        if !prefixItems.isEmpty || items != nil || unevaluatedItems != nil || contains != nil
            || hasUniqueItems
        {
            kinds.insert(.array)
        }
        return kinds
    }

    /// Whether it accepts all that its `conjuncts` accept.
    var isUnconstrained: Bool {
        kinds == nil && values == nil && choices.isEmpty && not == nil && condition == nil
            && impliedKinds.isEmpty
    }

    /// Values by name, in the order of the document.
    struct Members<Value: Sendable>: Sendable {
        private(set) var all: [(name: String, value: Value)] = []
        private var indexes: [ExactString: Int] = [:]

        var isEmpty: Bool { all.isEmpty }
        var names: [String] { all.map(\.name) }

        subscript(name: String) -> Value? { indexes[name].map { all[$0].value } }

        /// The first value of a name stays.
        mutating func add(_ name: String, _ value: Value) {
            guard indexes[name] == nil else { return }
            indexes[name] = all.count
            all.append((name, value))
        }
    }
}

/// A schema and all that it refers to.
struct JSONSchemaGraph: Sendable {
    /// The nodes of `true` and `false`.
    static let anything = 0
    static let nothing = 1

    var nodes = [JSONSchemaNode(), JSONSchemaNode(kinds: [])]
    var root = anything
    /// The dynamic anchors of each resource. That of `$recursiveAnchor` has an empty name.
    var dynamicAnchors: [[ExactString: Int]] = []
    /// Whether some node has `unevaluatedProperties` or `unevaluatedItems`.
    var hasUnevaluated = false
    let patterns = CompiledPatterns()
}

enum JSONSchemaDraft: Comparable, Sendable {
    case v4, v6, v7, v2019, v2020

    /// nil unless the URI is that of a meta-schema.
    init?(uri: String) {
        let path = uri.utf8.prefix { $0 != UInt8(ascii: "#") }.split(separator: UInt8(ascii: "/"))
        let parts = path.dropFirst().map { String(decoding: $0, as: UTF8.self) }
        guard uri.utf8.count < 100, parts.first == "json-schema.org", parts.last == "schema" else {
            return nil
        }
        switch parts.dropFirst().dropLast().last {
        case "draft-04": self = .v4
        case "draft-06": self = .v6
        case "draft-07", nil: self = .v7
        case "2019-09": self = .v2019
        case "2020-12": self = .v2020
        default: return nil
        }
    }
}

/// The types of JSON Schema. A number is an integer or a fraction.
struct JSONKinds: OptionSet, Hashable, Sendable, CustomStringConvertible {
    let rawValue: UInt8

    static let null = JSONKinds(rawValue: 1)
    static let boolean = JSONKinds(rawValue: 2)
    static let integer = JSONKinds(rawValue: 4)
    static let fraction = JSONKinds(rawValue: 8)
    static let string = JSONKinds(rawValue: 16)
    static let array = JSONKinds(rawValue: 32)
    static let object = JSONKinds(rawValue: 64)
    static let number: JSONKinds = [.integer, .fraction]
    static let all = JSONKinds(rawValue: 127)

    static let named: KeyValuePairs<String, JSONKinds> = [
        "null": .null, "boolean": .boolean, "number": .number, "integer": .integer,
        "string": .string,
        "array": .array, "object": .object,
    ]

    /// Its types, each by itself.
    var types: [(key: String, value: JSONKinds)] {
        Self.named.filter {
            isSuperset(of: $0.value) && ($0.value != .integer || !contains(.fraction))
        }
    }

    var description: String {
        self == .all ? "anything" : isEmpty ? "nothing" : types.map(\.key).joined(separator: " or ")
    }
}

/// A keyword such as `minimum` or `maxLength`.
struct JSONBound: Sendable, CustomStringConvertible {
    enum Measure: String, Sendable, CaseIterable {
        case value = "imum"
        case length = "Length"
        case items = "Items"
        case properties = "Properties"

        var kinds: JSONKinds {
            switch self {
            case .value: .number
            case .length: .string
            case .items: .array
            case .properties: .object
            }
        }
    }

    var measure: Measure
    var isUpper: Bool
    var isExclusive = false
    var limit = BigDecimal.zero

    var keyword: String {
        if isExclusive { return isUpper ? "exclusiveMaximum" : "exclusiveMinimum" }
        return (isUpper ? "max" : "min") + measure.rawValue
    }

    var description: String { "\(keyword) \(limit.shortText.abridged)" }

    func admits(_ number: BigDecimal) -> Bool {
        number == limit ? !isExclusive : isUpper == (number < limit)
    }

    /// Whether it admits all that `other` does.
    func includes(_ other: JSONBound) -> Bool {
        guard measure == other.measure, isUpper == other.isUpper else { return false }
        return admits(other.limit) || other.isExclusive && other.limit == limit
    }
}

extension JSONValue {
    var kinds: JSONKinds {
        switch self {
        case .null: .null
        case .bool: .boolean
        case .number(let text): BigDecimal(json: text)?.isInteger == true ? .integer : .fraction
        case .string: .string
        case .array: .array
        case .object: .object
        }
    }

    /// A text that two values share if JSON Schema takes them as equal.
    func identity(_ budget: inout SchemaBudget) throws(SchemaError) -> String {
        var text = ""
        appendIdentity(to: &text)
        try budget.spend(1 + text.utf8.count / 8)
        return text
    }

    private func appendIdentity(to text: inout String) {
        switch self {
        case .null: text += "n"
        case .bool(let flag): text += flag ? "t" : "f"
        case .number(let number): text += (BigDecimal(json: number)?.shortText ?? number) + ";"
        case .string(let content): text += "\(content.utf8.count):\(content)"
        case .array(let elements):
            text += "["
            for element in elements { element.appendIdentity(to: &text) }
            text += "]"
        case .object(let members):
            text += "{"
            for member in members.sorted(by: { $0.name.exact < $1.name.exact }) {
                JSONValue.string(member.name).appendIdentity(to: &text)
                member.value.appendIdentity(to: &text)
            }
            text += "}"
        }
    }
}
