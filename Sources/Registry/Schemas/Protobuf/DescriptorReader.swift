internal import ApusPrimitives

/// Reads a `FileDescriptorProto`. The numbers are those of `google/protobuf/descriptor.proto`.
struct DescriptorReader {
    private(set) var budget: SchemaBudget
    private var edition = ProtoEdition.proto2

    static func read(_ data: Bytes, _ budget: inout SchemaBudget) throws(SchemaError) -> ProtoFile {
        var reader = DescriptorReader(budget: budget)
        defer { budget = reader.budget }
        do {
            return try reader.file(data)
        } catch {
            guard error.kind == .invalidData else { throw error }
            throw SchemaError(
                .invalidSchema, "the schema is neither .proto text nor a descriptor in base64")
        }
    }

    private mutating func parts(_ data: Bytes) throws(SchemaError) -> DescriptorParts {
        DescriptorParts(fields: try WireField.all(in: data, &budget))
    }

    private mutating func file(_ data: Bytes) throws(SchemaError) -> ProtoFile {
        let parts = try parts(data)
        guard [1, 2, 4, 5, 12].contains(where: { !parts.all($0).isEmpty }) else {
            throw WireField.malformed("it declares nothing")
        }
        edition = try Self.edition(of: parts)
        var file = ProtoFile(edition: edition, options: parts.options(8))
        file.features = try features(50, of: file.options)
        if try parts.text(2)?.isEmpty == false {
            file.package = try parts.dottedName(2, mayBeAbsolute: false)
        }
        file.imports = try parts.texts(3).map { ProtoFile.Import(path: $0) }
        for field in parts.fields where field.kind == .varint && field.bits < file.imports.count {
            if field.number == 10 { file.imports[Int(field.bits)].kind = .public }
            if field.number == 11 { file.imports[Int(field.bits)].kind = .weak }
        }
        if edition == .edition2024 {
            file.imports += try parts.texts(15).map { ProtoFile.Import(path: $0, kind: .option) }
        }
        for data in parts.all(4) { file.messages.append(try message(data, depth: 1)) }
        for data in parts.all(5) { file.enums.append(try enumeration(data)) }
        for data in parts.all(6) { file.services.append(try service(data)) }
        for data in parts.all(7) { file.extensions.append(try field(data, isExtension: true)) }
        return file
    }

    private static func edition(of file: DescriptorParts) throws(SchemaError) -> ProtoEdition {
        switch try file.text(12) ?? "" {
        case "", "proto2": return .proto2
        case "proto3": return .proto3
        case let syntax:
            guard syntax == "editions", let edition = file.integer(14).flatMap(ProtoEdition.init),
                edition.hasFeatures
            else { throw SchemaError(.invalidSchema, ProtoEdition.refusal) }
            return edition
        }
    }

    /// - Parameter number: that of the field `features` in these options.
    private mutating func features(_ number: Int32, of options: ProtoOptions) throws(SchemaError)
        -> ProtoFeatures
    {
        var features = ProtoFeatures()
        guard edition.hasFeatures else { return features }
        let encoded = try parts(Bytes(options.encoded)).options(number).encoded
        let set = try parts(Bytes(encoded))
        for feature in ProtoFeatures.Feature.allCases {
            features.values[feature] = set.integer(feature.rawValue)
        }
        return features
    }

    private func visibility(_ number: Int32, of parts: DescriptorParts) -> ProtoVisibility? {
        edition == .edition2024 ? parts.integer(number).flatMap(ProtoVisibility.init) : nil
    }

    /// An edition prints them without quotes, so there they must be identifiers.
    private func reservedNames(_ number: Int32, of parts: DescriptorParts) throws(SchemaError)
        -> [String]
    {
        let names = try parts.texts(number)
        if edition.hasFeatures, let bad = names.first(where: { !ProtoScanner.isIdentifier($0) }) {
            throw DescriptorParts.invalid(bad)
        }
        return names
    }

    private mutating func message(_ data: Bytes, depth: Int) throws(SchemaError) -> ProtoMessage {
        let parts = try parts(data)
        var message = try flatMessage(parts)
        // The entry of a map is not a level in text.
        guard depth <= ProtoFile.depthLimit + 1 else {
            throw SchemaError(
                .invalidSchema, "messages are nested more than \(ProtoFile.depthLimit) levels deep")
        }
        for data in parts.all(3) {
            message.messages.append(try self.message(data, depth: depth + 1))
        }
        return message
    }

    /// All but the nested messages.
    private mutating func flatMessage(_ parts: DescriptorParts) throws(SchemaError) -> ProtoMessage
    {
        var message = ProtoMessage(name: try parts.name(), options: parts.options(7))
        message.isMapEntry = try self.parts(Bytes(message.options.encoded)).flag(7) == true
        for data in parts.all(2) { message.fields.append(try field(data, isExtension: false)) }
        for data in parts.all(4) { message.enums.append(try enumeration(data)) }
        for data in parts.all(6) { message.extensions.append(try field(data, isExtension: true)) }
        for data in parts.all(5) {
            let range = try self.parts(data)
            message.extensionRanges.append(
                .init(numbers: try range.range(excess: 1), options: range.options(3)))
        }
        for data in parts.all(9) {
            message.reserved.numbers.append(try self.parts(data).range(excess: 1))
        }
        message.reserved.names = try reservedNames(10, of: parts)
        message.visibility = visibility(11, of: parts)

        // The oneofs of proto3's `optional` come last, and no field names them any more.
        let used = Set(message.fields.compactMap(\.oneof))
        guard used == Set(0..<used.count), used.count <= parts.all(8).count else {
            throw SchemaError(
                .invalidSchema, "the fields of \(message.name.abridged) do not fit its oneofs")
        }
        for data in parts.all(8).prefix(used.count) {
            let oneof = try self.parts(data)
            message.oneofs.append(.init(name: try oneof.name(), options: oneof.options(2)))
        }
        return message
    }

    private mutating func field(_ data: Bytes, isExtension: Bool) throws(SchemaError) -> ProtoField
    {
        let parts = try parts(data)
        var field = ProtoField(name: try parts.name(), number: parts.integer(3) ?? 0)
        field.options = parts.options(8)
        field.isPacked = try self.parts(Bytes(field.options.encoded)).flag(2)
        field.features = try features(21, of: field.options)
        field.jsonName = try parts.text(10)
        if isExtension { field.extendee = ProtoName(try parts.dottedName(2)) }
        let isWrittenOptional = parts.flag(17) == true
        if !isWrittenOptional, !isExtension { field.oneof = parts.integer(9).map(Int.init) }
        switch parts.integer(4) {
        case 2: field.label = .required
        case 3: field.label = .repeated
        default:
            field.label =
                field.oneof == nil && (isWrittenOptional || edition == .proto2) ? .optional : nil
        }
        let type = Int(parts.integer(5) ?? 0)
        if ProtobufScalar.numbered.indices.contains(type),
            let scalar = ProtobufScalar.numbered[type]
        {
            field.kind = .scalar(scalar)
        } else {
            field.kind = type == 10 ? .group : .message
            field.type = ProtoName(try parts.dottedName(6))
        }
        if let text = parts.all(7).last?.array {
            if field.kind == .scalar(.string) {
                field.defaultValue = .text(text)
            } else {
                var scanner = try ProtoScanner(
                    field.kind == .scalar(.bytes) ? [0x22] + text + [0x22] : text)
                field.defaultValue = try scanner.value()
            }
        }
        return field
    }

    private mutating func enumeration(_ data: Bytes) throws(SchemaError) -> ProtoEnum {
        let parts = try parts(data)
        var result = ProtoEnum(name: try parts.name(), options: parts.options(3))
        for data in parts.all(2) {
            let value = try self.parts(data)
            result.values.append(
                .init(
                    name: try value.name(), number: value.integer(2) ?? 0, options: value.options(3)
                ))
        }
        for data in parts.all(4) {
            result.reserved.numbers.append(try self.parts(data).range(excess: 0))
        }
        result.reserved.names = try reservedNames(5, of: parts)
        result.features = try features(7, of: result.options)
        result.visibility = visibility(6, of: parts)
        return result
    }

    private mutating func service(_ data: Bytes) throws(SchemaError) -> ProtoService {
        let parts = try parts(data)
        var service = ProtoService(name: try parts.name(), options: parts.options(3))
        for data in parts.all(2) {
            let method = try self.parts(data)
            service.methods.append(
                ProtoService.Method(
                    name: try method.name(), input: ProtoName(try method.dottedName(2)),
                    output: ProtoName(try method.dottedName(3)),
                    isInputStream: method.flag(5) == true,
                    isOutputStream: method.flag(6) == true, options: method.options(4)))
        }
        return service
    }
}

/// The values of one message of a descriptor, by their numbers.
private struct DescriptorParts {
    let fields: [WireField]

    func all(_ number: Int32) -> [Bytes] {
        fields.filter { $0.number == number && $0.kind == .delimited }.map(\.bytes)
    }

    func integer(_ number: Int32) -> Int32? {
        fields.last { $0.number == number && $0.kind == .varint }.map {
            Int32(truncatingIfNeeded: $0.bits)
        }
    }

    func flag(_ number: Int32) -> Bool? { integer(number).map { $0 != 0 } }

    func options(_ number: Int32) -> ProtoOptions {
        ProtoOptions(encoded: all(number).flatMap(\.array))
    }

    func texts(_ number: Int32) throws(SchemaError) -> [String] {
        let pieces = all(number)
        let texts = pieces.compactMap(\.text)
        guard texts.count == pieces.count else { throw WireField.malformed("a name is not UTF-8") }
        return texts
    }

    func text(_ number: Int32) throws(SchemaError) -> String? { try texts(number).last }

    func name() throws(SchemaError) -> String {
        let name = try text(1) ?? ""
        guard ProtoScanner.isIdentifier(name) else { throw Self.invalid(name) }
        return name
    }

    func dottedName(_ number: Int32, mayBeAbsolute: Bool = true) throws(SchemaError) -> String {
        let name = try text(number) ?? ""
        guard name.utf8.allSatisfy({ $0 < 0x80 }) else { throw Self.invalid(name) }
        let parts = name.dropFirst(mayBeAbsolute && name.hasPrefix(".") ? 1 : 0)
            .split(separator: ".", omittingEmptySubsequences: false)
        guard parts.allSatisfy(ProtoScanner.isIdentifier) else { throw Self.invalid(name) }
        return name
    }

    /// - Parameter excess: 1 if the range's end lies outside it.
    func range(excess: Int32) throws(SchemaError) -> ClosedRange<Int32> {
        let (first, end) = (integer(1) ?? 0, integer(2) ?? 0)
        guard Int(first) + Int(excess) <= end else {
            throw SchemaError(.invalidSchema, "a range ends before it begins")
        }
        return first...(end - excess)
    }

    static func invalid(_ name: String) -> SchemaError {
        SchemaError(
            .invalidSchema, "the descriptor has the invalid name '\(name.abridged.printable)'")
    }
}
