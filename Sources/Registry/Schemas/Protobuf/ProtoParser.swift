internal import ApusPrimitives

/// Reads the text of a `.proto` file. It checks the grammar, and `ProtobufLinker` the rest.
struct ProtoParser {
    private var scanner: ProtoScanner
    private var edition = ProtoEdition.proto2
    private var depth = 0

    static func parse(_ text: String, _ budget: inout SchemaBudget) throws(SchemaError) -> ProtoFile
    {
        var parser = ProtoParser(scanner: try ProtoScanner(Array(text.utf8)))
        let file = try parser.file()
        try budget.spend(parser.scanner.count)
        return file
    }

    private mutating func file() throws(SchemaError) -> ProtoFile {
        if scanner.isAtEnd { throw SchemaError(.invalidSchema, "the schema is empty") }
        try readEdition()
        var file = ProtoFile(edition: edition)
        while !scanner.isAtEnd {
            let visibility = try visibility()
            switch scanner.word {
            case "package": try package(of: &file)
            case "import": file.imports.append(try importStatement())
            case "option": file.options.written.append(try optionStatement())
            case "message": try message(visibility, into: &file.messages)
            case "enum": try enumeration(visibility, into: &file.enums)
            case "extend": try extend(into: &file.extensions, messages: &file.messages)
            case "service": file.services.append(try service())
            case "syntax", "edition":
                throw scanner.error("the \(scanner.word ?? "") must be the first statement")
            default:
                guard try scanner.skip(";") else {
                    throw scanner.expected("a declaration such as 'message'")
                }
            }
        }
        file.features = ProtoFeatures(file.options)
        return file
    }

    private mutating func readEdition() throws(SchemaError) {
        guard scanner.word == "syntax" || scanner.word == "edition" else { return }
        let isSyntax = try scanner.identifier() == "syntax"
        try scanner.expect("=")
        let name = try scanner.string()
        let choices = isSyntax ? [.proto2, .proto3] : ProtoEdition.supported
        guard let found = choices.first(where: { $0.name.exact == name.exact }) else {
            throw scanner.error(
                isSyntax ? "the syntax must be \"proto2\" or \"proto3\"" : ProtoEdition.refusal)
        }
        edition = found
        try scanner.expect(";")
    }

    /// Reads `export` or `local` before a message or an enum. Elsewhere they are names of types.
    private mutating func visibility() throws(SchemaError) -> ProtoVisibility? {
        guard edition == .edition2024,
            let found = ProtoVisibility.allCases.first(where: { $0.keyword == scanner.word })
        else { return nil }
        var ahead = scanner
        _ = try ahead.identifier()
        guard ahead.word == "message" || ahead.word == "enum" else { return nil }
        scanner = ahead
        return found
    }

    private mutating func package(of file: inout ProtoFile) throws(SchemaError) {
        guard file.package.isEmpty else { throw scanner.error("a file has only one package") }
        _ = try scanner.identifier()
        if scanner.isAt(".") { throw scanner.expected("a name") }
        file.package = try scanner.dottedName("a name")
        try scanner.expect(";")
    }

    private mutating func importStatement() throws(SchemaError) -> ProtoFile.Import {
        _ = try scanner.identifier()
        var kind = ProtoFile.Import.Kind.plain
        if try scanner.skip(word: "public") {
            kind = .public
        } else if try scanner.skip(word: "weak") {
            kind = .weak
        } else if edition == .edition2024, try scanner.skip(word: "option") {
            kind = .option
        }
        let path = try scanner.string()
        try scanner.expect(";")
        return ProtoFile.Import(path: path, kind: kind)
    }

    private mutating func optionStatement() throws(SchemaError) -> ProtoOption {
        _ = try scanner.identifier()
        let option = try scanner.option()
        try scanner.expect(";")
        return option
    }

    private mutating func bracketedOptions() throws(SchemaError) -> ProtoOptions {
        var options = ProtoOptions()
        guard try scanner.skip("[") else { return options }
        repeat { options.written.append(try scanner.option()) } while try scanner.skip(",")
        try scanner.expect("]")
        return options
    }

    /// The name after a keyword.
    private mutating func declaredName() throws(SchemaError) -> String {
        _ = try scanner.identifier()
        return try scanner.identifier()
    }

    // MARK: Messages

    private mutating func message(
        _ visibility: ProtoVisibility?, into messages: inout [ProtoMessage]
    ) throws(SchemaError) {
        messages.append(ProtoMessage(name: try declaredName(), visibility: visibility))
        try body(of: &messages[messages.count - 1])
    }

    private mutating func body(of message: inout ProtoMessage) throws(SchemaError) {
        depth += 1
        defer { depth -= 1 }
        guard depth <= ProtoFile.depthLimit else {
            throw scanner.error("messages are nested more than \(ProtoFile.depthLimit) levels deep")
        }
        try scanner.expect("{")
        while try scanner.continuesBlock() {
            let visibility = try visibility()
            switch scanner.word {
            case "message": try self.message(visibility, into: &message.messages)
            case "enum": try enumeration(visibility, into: &message.enums)
            case "extend": try extend(into: &message.extensions, messages: &message.messages)
            case "oneof": try oneof(of: &message)
            case "extensions": try extensionRanges(of: &message)
            case "reserved": try reserve(in: &message.reserved, max: ProtoField.highestNumber)
            case "option": message.options.written.append(try optionStatement())
            default: message.fields.append(try field(messages: &message.messages))
            }
        }
        message.isMapEntry = message.options.flag("map_entry") == true
    }

    private mutating func oneof(of message: inout ProtoMessage) throws(SchemaError) {
        var oneof = ProtoMessage.Oneof(name: try declaredName())
        try scanner.expect("{")
        while try scanner.continuesBlock() {
            if scanner.word == "option" {
                oneof.options.written.append(try optionStatement())
            } else {
                message.fields.append(
                    try field(messages: &message.messages, oneof: message.oneofs.count))
            }
        }
        message.oneofs.append(oneof)
    }

    private mutating func extend(into fields: inout [ProtoField], messages: inout [ProtoMessage])
        throws(SchemaError)
    {
        _ = try scanner.identifier()
        let extendee = ProtoName(try scanner.dottedName())
        try scanner.expect("{")
        while try scanner.continuesBlock() {
            fields.append(try field(messages: &messages, extendee: extendee))
        }
    }

    /// - Parameter messages: gets the message that a map or a group declares.
    private mutating func field(
        messages: inout [ProtoMessage], oneof: Int? = nil, extendee: ProtoName? = nil
    ) throws(SchemaError) -> ProtoField {
        var field = ProtoField(oneof: oneof, extendee: extendee)
        try head(of: &field, messages: &messages)
        if field.kind == .group {
            try body(of: &messages[messages.count - 1])
        } else {
            try scanner.expect(";")
        }
        return field
    }

    /// A field up to its semicolon or its body.
    private mutating func head(of field: inout ProtoField, messages: inout [ProtoMessage])
        throws(SchemaError)
    {
        field.label = scanner.word.flatMap(ProtoField.Label.init)
        if field.label != nil {
            if field.oneof != nil { throw scanner.error("a field in a oneof has no label") }
            _ = try scanner.identifier()
        }
        field.setType(try scanner.dottedName("a field"))
        let isMap = field.type.written == "map" && scanner.isAt("<")
        if isMap {
            messages.append(try entry(of: &field))
        } else {
            if field.label == nil, field.oneof == nil, edition == .proto2 {
                throw scanner.error(
                    "a field needs 'optional', 'required' or 'repeated', unless the file begins with syntax = \"proto3\";"
                )
            }
            field.name = try scanner.identifier("a field's name")
            if field.type.written == "group" {
                guard field.name.first?.isUppercase == true else {
                    throw scanner.error("the name of a group begins with a capital")
                }
                messages.append(ProtoMessage(name: field.name))
                (field.kind, field.type) = (.group, ProtoName(field.name))
                field.name = field.name.lowercased()
            }
        }
        try scanner.expect("=")
        field.number = try scanner.int32()
        for option in try bracketedOptions().written {
            if option.path == ["default"] {
                field.defaultValue = option.value
            } else if option.path == ["json_name"] {
                guard case .text(let bytes) = option.value,
                    let name = String(validating: bytes, as: UTF8.self)
                else { throw scanner.error("json_name must be a string") }
                field.jsonName = name
            } else {
                field.options.written.append(option)
            }
        }
        field.isPacked = field.options.flag("packed")
        guard edition.hasFeatures else { return }
        field.features = ProtoFeatures(field.options)
        // As in protoc's descriptors, a map's key and value repeat its features.
        for part in 0..<2 where isMap {
            let features = field.options.written.filter(\.isFeatures)
            messages[messages.count - 1].fields[part].options.written = features
        }
    }

    /// Reads `<key, value> name`.
    private mutating func entry(of field: inout ProtoField) throws(SchemaError) -> ProtoMessage {
        guard field.label == nil, field.oneof == nil, field.extendee == nil else {
            throw scanner.error("a map has no label, and cannot be in a oneof or an extension")
        }
        var key = ProtoField(name: "key", number: 1, label: edition == .proto2 ? .optional : nil)
        var value = ProtoField(name: "value", number: 2, label: key.label)
        try scanner.expect("<")
        key.setType(try scanner.dottedName())
        guard case .scalar(let scalar) = key.kind, scalar.canBeMapKey else {
            throw scanner.error("the key of a map must be an integer, a bool or a string")
        }
        try scanner.expect(",")
        value.setType(try scanner.dottedName())
        try scanner.expect(">")
        field.name = try scanner.identifier("a field's name")
        (field.label, field.type) = (.repeated, ProtoName(field.entryName))
        let options = ProtoOptions(written: [ProtoOption(path: ["map_entry"], value: .word("true"))]
        )
        return ProtoMessage(
            name: field.entryName, options: options, isMapEntry: true, fields: [key, value])
    }

    // MARK: Ranges

    private mutating func ranges(max: Int32) throws(SchemaError) -> [ClosedRange<Int32>] {
        var ranges: [ClosedRange<Int32>] = []
        repeat {
            let first = try scanner.int32()
            var last = first
            if try scanner.skip(word: "to") {
                last = try scanner.skip(word: "max") ? max : scanner.int32()
            }
            guard first <= last else { throw scanner.error("a range ends before it begins") }
            ranges.append(first...last)
        } while try scanner.skip(",")
        return ranges
    }

    private mutating func reserve(in reserved: inout ProtoReserved, max: Int32) throws(SchemaError)
    {
        _ = try scanner.identifier()
        if edition.hasFeatures, scanner.isAtText || scanner.word != nil {
            repeat {
                reserved.names.append(try scanner.identifier("a name without quotes"))
            } while try scanner.skip(",")
        } else if scanner.isAtText {
            repeat { reserved.names.append(try scanner.string()) } while try scanner.skip(",")
        } else {
            reserved.numbers += try ranges(max: max)
        }
        try scanner.expect(";")
    }

    private mutating func extensionRanges(of message: inout ProtoMessage) throws(SchemaError) {
        _ = try scanner.identifier()
        let ranges = try ranges(max: ProtoField.highestNumber)
        let options = try bracketedOptions()
        // Each range gets a copy of the options, in print too.
        guard ranges.count <= 16 || options.written.isEmpty else {
            throw scanner.error("at most 16 ranges of extensions may share their options")
        }
        message.extensionRanges += ranges.map { .init(numbers: $0, options: options) }
        try scanner.expect(";")
    }

    // MARK: Enums and services

    private mutating func enumeration(_ visibility: ProtoVisibility?, into enums: inout [ProtoEnum])
        throws(SchemaError)
    {
        var result = ProtoEnum(name: try declaredName(), visibility: visibility)
        try scanner.expect("{")
        while try scanner.continuesBlock() {
            switch scanner.word {
            case "option": result.options.written.append(try optionStatement())
            case "reserved": try reserve(in: &result.reserved, max: .max)
            default:
                let name = try scanner.identifier("the name of a value")
                try scanner.expect("=")
                let number = try scanner.int32()
                result.values.append(
                    .init(name: name, number: number, options: try bracketedOptions()))
                try scanner.expect(";")
            }
        }
        result.features = ProtoFeatures(result.options)
        enums.append(result)
    }

    private mutating func service() throws(SchemaError) -> ProtoService {
        var service = ProtoService(name: try declaredName())
        try scanner.expect("{")
        while try scanner.continuesBlock() {
            switch scanner.word {
            case "option": service.options.written.append(try optionStatement())
            case "rpc": service.methods.append(try method())
            default: throw scanner.expected("'rpc'")
            }
        }
        return service
    }

    private mutating func method() throws(SchemaError) -> ProtoService.Method {
        let name = try declaredName()
        let input = try parameter()
        guard try scanner.skip(word: "returns") else { throw scanner.expected("'returns'") }
        let output = try parameter()
        var method = ProtoService.Method(
            name: name, input: input.type, output: output.type, isInputStream: input.isStream,
            isOutputStream: output.isStream)
        if try scanner.skip(";") { return method }
        try scanner.expect("{")
        while try scanner.continuesBlock() {
            guard scanner.word == "option" else { throw scanner.expected("'option'") }
            method.options.written.append(try optionStatement())
        }
        return method
    }

    private mutating func parameter() throws(SchemaError) -> (type: ProtoName, isStream: Bool) {
        try scanner.expect("(")
        let isStream = try scanner.skip(word: "stream")
        let type = ProtoName(try scanner.dottedName())
        try scanner.expect(")")
        return (type, isStream)
    }
}

extension ProtoField {
    fileprivate mutating func setType(_ name: String) {
        kind = ProtobufScalar(rawValue: name).map(Kind.scalar) ?? .message
        type = ProtoName(name)
    }
}

extension ProtoOptions {
    fileprivate func flag(_ name: String) -> Bool? {
        written.last { $0.path == [name] }?.value.word.flatMap(ProtobufScalar.bool.bits(ofWord:))
            .map { $0 != 0 }
    }
}
