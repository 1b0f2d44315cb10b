package import ApusJSONText
package import ApusPrimitives

/// How JSON spells the value of an Avro union.
package enum UnionStyle: Sendable {
    /// The value alone, unless it would be read back as another branch. Input may also be wrapped.
    case bare
    /// Avro's own JSON encoding: `{"string": "a"}` for every branch but null.
    case wrapped
}

/// What the conversion of data needs besides the schema.
package struct DataOptions: Sendable {
    /// The path of a Protobuf message in its file. Other formats ignore it.
    package var message: [Int32]
    package var unions: UnionStyle
    /// Whether the JSON is to compute with, and need not be read back. Protobuf's fields then have their declared names
    /// and their defaults, and 64-bit integers are numbers. Avro's unions have no labels. Decimals and times are numbers
    /// with a `JSONNumberMark`. NaN and the infinities are bare words.
    package var isForQueries = false
    /// Called for a value that is valid, but probably not what its author meant.
    package var warn: (@Sendable (String) -> Void)?

    package init(message: [Int32] = [0], unions: UnionStyle = .bare) {
        (self.message, self.unions) = (message, unions)
    }
}

/// A parsed schema that another one refers to.
package struct SchemaImport<Format: SchemaFormat>: Sendable {
    /// The reference's name.
    package let name: String
    /// A shared dependency has the same origin wherever it appears.
    package let origin: SubjectVersion
    package let schema: Format

    package init(name: String, origin: SubjectVersion, schema: Format) {
        (self.name, self.origin, self.schema) = (name, origin, schema)
    }
}

/// A parsed schema of one language. Other modules use it through `ParsedSchema`.
///
/// Any input may be hostile, so every loop spends from the budget and every recursion checks its
/// depth. An error that is not a `SchemaError` is reported as an invalid schema or invalid data.
package protocol SchemaFormat: Sendable {
    /// - Parameters:
    ///   - text: within `limits.textBytes`, and without a byte order mark.
    ///   - imports: the direct references, in their order. Each holds what it needs of its own.
    init(parsing text: String, imports: [SchemaImport<Self>], budget: inout SchemaBudget) throws

    /// The text without its layout. Parsing and printing it again changes nothing.
    var printed: String { get }
    /// Like `printed`, with everything sorted whose order has no meaning.
    var normalized: String { get }
    /// The same for all texts that clients print for one schema. It is only compared, and need not
    /// parse. The default is `normalized`.
    var identityForm: String { get }
    /// The form for a lookup's last try. The default is `identityForm`.
    var lookupForm: String { get }
    /// What `format=serialized` returns, if the language has such a form. The default is nil.
    var serialized: String? { get }
    /// The full name of the record, the first message or the title. The default is nil.
    var name: String? { get }
    /// Why a new schema like this must be refused, although a stored one can be used. The default is
    /// nil.
    var flaw: SchemaError? { get }

    /// Throws if the registry's `validateNewSchemas` refuses it. The default accepts everything.
    func validate(budget: inout SchemaBudget) throws(SchemaError)

    /// Why this schema cannot read everything that `writer` can write.
    func problems(
        reading writer: Self, options: CompatibilityOptions, budget: inout SchemaBudget
    ) throws -> [CompatibilityProblem]

    /// The path of the Protobuf message with this full or short name. The default is nil.
    func messagePath(named name: String) -> [Int32]?

    /// The bytes of `value`, without framing.
    func encode(_ value: JSONValue, options: DataOptions, budget: inout SchemaBudget) throws
        -> [UInt8]

    /// The data as compact JSON in UTF-8. Throws unless it uses every byte.
    func decode(_ data: Bytes, options: DataOptions, budget: inout SchemaBudget) throws -> [UInt8]
}

extension SchemaFormat {
    package var identityForm: String { normalized }
    package var lookupForm: String { identityForm }
    package var serialized: String? { nil }
    package var name: String? { nil }
    package var flaw: SchemaError? { nil }
    package func validate(budget: inout SchemaBudget) throws(SchemaError) {}
    package func messagePath(named name: String) -> [Int32]? { nil }
}
