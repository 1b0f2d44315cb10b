internal import ApusPrimitives

/// What each full name stands for. The names are ASCII.
typealias ProtobufSymbols = [String: ProtobufSymbol]

enum ProtobufSymbol: Sendable {
    case package, message, enumeration, service, extensionField
    /// A field, a oneof, an enum's value or a method.
    case member
}

extension ProtobufSymbols {
    /// The full name that `name` means inside `scope`. Its first part is looked for from the inside
    /// out, and the rest only there.
    func resolve(
        _ name: String, in scope: String, to kinds: [ProtobufSymbol], _ budget: inout SchemaBudget
    ) throws(SchemaError) -> String? {
        func checked(_ full: String) -> String? {
            self[full].map(kinds.contains) == true ? full : nil
        }
        if name.hasPrefix(".") { return checked(String(name.dropFirst())) }
        let first = String(name.prefix { $0 != "." })
        let isDotted = first.utf8.count < name.utf8.count
        var scope = scope
        while true {
            try budget.spend(1 + (scope.utf8.count + name.utf8.count) / 8)
            if let kind = self[scope.qualifying(first)] {
                let isScope = kind != .member && kind != .extensionField
                if isDotted ? isScope : kinds.contains(kind) {
                    return checked(scope.qualifying(name))
                }
            }
            if scope.isEmpty { return nil }
            scope = String(
                scope[..<(scope.utf8.lastIndex(of: UInt8(ascii: ".")) ?? scope.startIndex)])
        }
    }
}

/// Resolves the names in a file, checks its declarations, and lays out its types.
///
/// It refuses what `protoc` refuses if that makes data ambiguous, and lets matters of style pass:
/// other registries have stored such schemas.
struct ProtobufLinker {
    /// Bytes of a full name. Printing repeats names, so they must be short.
    private static let nameLimit = 1024

    private(set) var budget: SchemaBudget
    /// The file's own names.
    private(set) var declared: ProtobufSymbols = [:]
    /// Those, and what its imports export.
    private(set) var visible: ProtobufSymbols
    private(set) var types = ProtobufTypes()
    /// Of this file only the edition, the features and the package count.
    private let head: ProtoFile

    init(for file: ProtoFile, imported: ProtobufSymbols, budget: SchemaBudget) {
        head = ProtoFile(edition: file.edition, features: file.features, package: file.package)
        visible = imported
        self.budget = budget
    }

    mutating func link(_ file: inout ProtoFile) throws(SchemaError) {
        if head.edition.hasFeatures, head.features.isRequired {
            throw SchemaError(.invalidSchema, "LEGACY_REQUIRED is for a field, not for a file")
        }
        var package = ""
        for part in file.package.split(separator: ".") {
            package = try declare(String(part), in: package, as: .package)
        }
        try declare(file.messages, file.enums, file.extensions, in: package)
        for service in file.services {
            let scope = try declare(service.name, in: package, as: .service)
            for method in service.methods { try declare(method.name, in: scope, as: .member) }
        }
        visible.merge(declared) { _, own in own }

        try link(&file.messages, file.enums, &file.extensions, in: package)
        for service in file.services.indices {
            let scope = package.qualifying(file.services[service].name)
            for method in file.services[service].methods.indices {
                try resolve(
                    &file.services[service].methods[method].input, in: scope, to: [.message])
                try resolve(
                    &file.services[service].methods[method].output, in: scope, to: [.message])
            }
        }
    }

    private func invalid(_ name: String, _ reason: String) -> SchemaError {
        SchemaError(.invalidSchema, "\(name.abridged): \(reason)")
    }

    // MARK: Names

    @discardableResult
    private mutating func declare(_ name: String, in scope: String, as kind: ProtobufSymbol)
        throws(SchemaError) -> String
    {
        let full = scope.qualifying(name)
        try budget.spend(1 + full.utf8.count / 8)
        guard full.utf8.count <= Self.nameLimit else {
            throw invalid(full, "a full name has at most \(Self.nameLimit) characters")
        }
        guard declared.updateValue(kind, forKey: full) == nil else {
            throw invalid(full, "this name is declared twice")
        }
        return full
    }

    private mutating func declare(
        _ messages: [ProtoMessage], _ enums: [ProtoEnum], _ extensions: [ProtoField],
        in scope: String
    ) throws(SchemaError) {
        for message in messages {
            let inner = try declare(message.name, in: scope, as: .message)
            for name in message.fields.map(\.name) + message.oneofs.map(\.name) {
                try declare(name, in: inner, as: .member)
            }
            try declare(message.messages, message.enums, message.extensions, in: inner)
        }
        for enumeration in enums {
            try declare(enumeration.name, in: scope, as: .enumeration)
            // As in C, values lie beside their enum.
            for value in enumeration.values { try declare(value.name, in: scope, as: .member) }
        }
        for field in extensions { try declare(field.name, in: scope, as: .extensionField) }
    }

    private mutating func resolve(
        _ name: inout ProtoName, in scope: String, to kinds: [ProtobufSymbol]
    )
        throws(SchemaError)
    {
        guard let full = try visible.resolve(name.written, in: scope, to: kinds, &budget) else {
            let wanted = kinds.count == 1 ? "message" : "type"
            let reason =
                "the \(wanted) \(name.written.abridged) is not declared here or in an import"
            throw scope.isEmpty ? SchemaError(.invalidSchema, reason) : invalid(scope, reason)
        }
        name.full = full
    }

    // MARK: Declarations

    private mutating func link(
        _ messages: inout [ProtoMessage], _ enums: [ProtoEnum], _ extensions: inout [ProtoField],
        in scope: String
    ) throws(SchemaError) {
        for index in messages.indices {
            try link(&messages[index], named: scope.qualifying(messages[index].name))
        }
        for enumeration in enums {
            try link(enumeration, named: scope.qualifying(enumeration.name))
        }
        for index in extensions.indices { try link(extension: &extensions[index], in: scope) }
    }

    private mutating func link(_ message: inout ProtoMessage, named name: String)
        throws(SchemaError)
    {
        for index in message.fields.indices { try link(&message.fields[index], in: name) }
        try check(message, named: name)
        types.messages[name] = MessageLayout(message, named: name, in: head)
        var (messages, extensions) = (
            exchange(&message.messages, with: []), exchange(&message.extensions, with: [])
        )
        try link(&messages, message.enums, &extensions, in: name)
        (message.messages, message.extensions) = (messages, extensions)
    }

    private mutating func check(_ message: ProtoMessage, named name: String) throws(SchemaError) {
        let ranges = message.extensionRanges.map(\.numbers)
        if head.isProto3, !ranges.isEmpty {
            throw invalid(name, "proto3 has no ranges of extensions")
        }
        if head.edition.hasFeatures {
            for options in [message.options] + message.oneofs.map(\.options) {
                let values = ProtoFeatures(options).values
                if let feature = ProtoFeatures.Feature.allCases.first(where: { values[$0] != nil })
                {
                    let place = "on the file or on \(feature == .enumType ? "an enum" : "a field")"
                    throw invalid(name, "features.\(feature.spelling.name) belongs \(place)")
                }
            }
        }
        let taken = message.reserved.numbers + ranges
        guard taken.allSatisfy({ $0.lowerBound >= 1 }) else {
            throw invalid(name, "field numbers begin at 1")
        }
        try check(
            message.fields.map { ($0.name, $0.number) }, of: name,
            against: ProtoReserved(numbers: taken, names: message.reserved.names))
        var names: [Int32: String] = [:]
        for field in message.fields {
            if let other = names.updateValue(field.name, forKey: field.number) {
                throw invalid(
                    name, "\(other) and \(field.name) both have the number \(field.number)")
            }
        }
        guard Set(message.fields.compactMap(\.oneof)).count == message.oneofs.count else {
            throw invalid(name, "a oneof needs at least one field")
        }
    }

    private mutating func check(
        _ members: [(String, Int32)], of scope: String, against reserved: ProtoReserved
    )
        throws(SchemaError)
    {
        let names = reserved.names.exactSet
        for (name, number) in members {
            try budget.spend(reserved.numbers.count / 4)
            if names.contains(name) {
                throw invalid(scope.qualifying(name), "this name is reserved")
            }
            if reserved.numbers.contains(where: { $0.contains(number) }) {
                throw invalid(scope.qualifying(name), "the number \(number) is reserved")
            }
        }
    }

    private mutating func link(_ field: inout ProtoField, in scope: String) throws(SchemaError) {
        if field.kind == .message || field.kind == .group {
            let kinds: [ProtobufSymbol] =
                field.kind == .group ? [.message] : [.message, .enumeration]
            try resolve(&field.type, in: scope, to: kinds)
            if visible[field.type.full] == .enumeration { field.kind = .enumeration }
            try budget.spend(field.type.full.utf8.count / 8)
        }
        if let flaw = flaw(of: field, in: scope) {
            throw invalid(scope.qualifying(field.name), flaw)
        }
    }

    private func flaw(of field: ProtoField, in scope: String) -> String? {
        guard (1...ProtoField.highestNumber).contains(field.number) else {
            return "a field's number must be from 1 to \(ProtoField.highestNumber)"
        }
        if (19_000...19_999).contains(field.number) {
            return "Protobuf reserves the numbers 19000 to 19999"
        }
        if field.oneof != nil, field.label != nil { return "a field in a oneof has no label" }
        if head.edition.hasFeatures { return field.editionFlaw(in: head) }
        if head.isProto3 {
            if field.label == .required { return "proto3 has no required fields" }
            if field.kind == .group { return "proto3 has no groups" }
            if field.defaultValue != nil { return "proto3 has no defaults" }
        }
        if field.kind == .group {
            let own = String(field.type.full.dropFirst(scope.isEmpty ? 0 : scope.utf8.count + 1))
            guard own.lowercased() == field.name, field.type.full == scope.qualifying(own),
                declared[field.type.full] != nil
            else { return "a group must have a message of its own name beside it" }
        }
        return nil
    }

    private mutating func link(extension field: inout ProtoField, in scope: String)
        throws(SchemaError)
    {
        try link(&field, in: scope)
        guard var extendee = field.extendee else { return }
        try resolve(&extendee, in: scope, to: [.message])
        try budget.spend(extendee.full.utf8.count / 8)
        field.extendee = extendee
        let layout = FieldLayout(field.resolved(in: head), in: scope)
        types.extensions[layout.name] = layout
        if let other = types.extensionsByNumber[extendee.full, default: [:]].updateValue(
            layout, forKey: field.number)
        {
            throw invalid(
                layout.name, "the extension \(other.name) also has the number \(field.number)")
        }
    }

    private mutating func link(_ enumeration: ProtoEnum, named name: String) throws(SchemaError) {
        guard let first = enumeration.values.first else {
            throw invalid(name, "an enum needs a value")
        }
        if head.isProto3, first.number != 0 {
            throw invalid(name, "in proto3 an enum's first value must be 0")
        }
        if head.edition.hasFeatures, first.number != 0,
            !head.features.overridden(by: enumeration.features).isClosed
        {
            throw invalid(
                name, "an enum's first value must be 0, unless features.enum_type is CLOSED")
        }
        try check(
            enumeration.values.map { ($0.name, $0.number) }, of: name, against: enumeration.reserved
        )
        types.enums[name] = EnumLayout(enumeration)
    }
}
