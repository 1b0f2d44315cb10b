internal import ApusPrimitives

/// Writes a linked file as text, in the layout of Confluent's registry: fields, oneofs, messages, enums.
///
/// Invariant: parsing the text gives every message its old index, unless the form is `lookup`.
struct ProtoPrinter {
    enum Form {
        /// Names and options as they were written.
        case written
        /// Full names and normal options. A descriptor has no others.
        case qualified
        /// Like `qualified`, with everything sorted whose order has no meaning.
        case normal
        /// Like `normal`, but maps and groups stay among the fields. Other registries print them so.
        case lookup
    }

    /// A field, a oneof or an `extend` block, and the indexes of the messages that it declares.
    private struct Block {
        var lines: [String]
        var declared: [Int] = []
    }

    /// The messages of a file, or those nested in a message.
    private struct Scope {
        let name: String
        let messages: [ProtoMessage]
        /// By full name.
        private var indexes: [String: Int] = [:]

        init(_ name: String, _ messages: [ProtoMessage]) {
            (self.name, self.messages) = (name, messages)
            for (index, message) in messages.enumerated() {
                indexes[name.qualifying(message.name)] = index
            }
        }

        func index(of field: ProtoField) -> Int? { indexes[field.type.full] }
    }

    private let form: Form
    private let edition: ProtoEdition
    private var isQualified: Bool { form != .written }

    static func text(of file: ProtoFile, _ form: Form) -> String {
        ProtoPrinter(form: form, edition: file.edition).lines(of: file).joined(separator: "\n")
            + "\n"
    }

    private func lines(of file: ProtoFile) -> [String] {
        var head = ["\(edition.hasFeatures ? "edition" : "syntax") = \"\(edition.name)\";"]
        if !file.package.isEmpty { head.append("package \(file.package);") }
        // protoc wants the imports for options last.
        let byPath = sorted(file.imports) { $0.path.exact }
        let imports = sorted(byPath) { $0.kind == .option ? 1 : 0 }.map {
            "import \($0.kind.rawValue)\(Self.quoted(Array($0.path.utf8)));"
        }
        let scope = Scope(file.package, file.messages)
        let extensions = blocks(ofExtensions: file.extensions, in: scope)
        let types = declarations(in: scope, placing: extensions.groups, without: [])
        return Self.joined([
            head, imports, statements(file.options), types + file.enums.flatMap(lines(of:)),
            extensions.others, file.services.flatMap(lines(of:)),
        ])
    }

    // MARK: Messages

    private func body(of message: ProtoMessage, in outer: String) -> [String] {
        let scope = Scope(outer.qualifying(message.name), message.messages)
        var fields: [Block] = []
        var members = [[ProtoField]](repeating: [], count: message.oneofs.count)
        for field in message.fields { if let oneof = field.oneof { members[oneof].append(field) } }
        for field in sorted(message.fields, by: \.number) where field.oneof == nil {
            fields.append(block(of: field, in: scope))
        }
        var oneofs: [Block] = []
        for index in sorted(Array(members.indices), by: { members[$0].map(\.number).min() ?? 0 }) {
            oneofs.append(block(of: message.oneofs[index], members[index], in: scope))
        }
        let extensions = blocks(ofExtensions: message.extensions, in: scope)
        var moved = extensions.groups
        let declared = (fields + oneofs).flatMap(\.declared)
        var inPlace = Set(declared)
        if form != .lookup, declared != Array(declared.indices) {
            moved += (fields + oneofs).filter { !$0.declared.isEmpty }
            fields.removeAll { !$0.declared.isEmpty }
            oneofs.removeAll { !$0.declared.isEmpty }
            inPlace = []
        }
        let nested = declarations(in: scope, placing: moved, without: inPlace)
        return Self.joined([
            lines(of: message.reserved, max: ProtoField.highestNumber), statements(message.options),
            fields.flatMap(\.lines), oneofs.flatMap(\.lines), lines(of: message.extensionRanges),
            nested + message.enums.flatMap(lines(of:)), extensions.others,
        ])
    }

    /// The scope's messages in their order. Each of `blocks` stands in for those that it declares.
    private func declarations(in scope: Scope, placing blocks: [Block], without printed: Set<Int>)
        -> [String]
    {
        let skipped = printed.union(blocks.flatMap(\.declared))
        let placed = Dictionary(grouping: blocks) { $0.declared.min() }
        var lines: [String] = []
        for index in scope.messages.indices {
            lines += placed[index, default: []].flatMap(\.lines)
            if skipped.contains(index) { continue }
            let body = body(of: scope.messages[index], in: scope.name)
            let keyword = Self.prefix(scope.messages[index].visibility)
            lines += Self.braced("\(keyword)message \(scope.messages[index].name)", body)
        }
        return lines
    }

    private func block(of oneof: ProtoMessage.Oneof, _ fields: [ProtoField], in scope: Scope)
        -> Block
    {
        let hasGroups = fields.contains { $0.kind == .group }
        var blocks: [Block] = []
        for field in hasGroups ? fields : sorted(fields, by: \.number) {
            blocks.append(block(of: field, in: scope))
        }
        let body = Self.joined([statements(oneof.options), blocks.flatMap(\.lines)])
        return Block(
            lines: Self.braced("oneof \(oneof.name)", body), declared: blocks.flatMap(\.declared))
    }

    private func blocks(ofExtensions fields: [ProtoField], in scope: Scope) -> (
        groups: [Block], others: [String]
    ) {
        var groups: [Block] = []
        var runs: [(head: String, lines: [String])] = []
        for field in sorted(sorted(fields, by: \.number), by: { $0.extendee?.full ?? "" }) {
            let head = "extend \(field.extendee.map(name) ?? "")"
            let block = block(of: field, in: scope)
            if field.kind == .group {
                groups.append(
                    Block(lines: Self.braced(head, block.lines), declared: block.declared))
                continue
            }
            if runs.last?.head != head { runs.append((head, [])) }
            runs[runs.count - 1].lines += block.lines
        }
        return (groups, runs.flatMap { Self.braced($0.head, $0.lines) })
    }

    private func block(of field: ProtoField, in scope: Scope) -> Block {
        guard field.kind == .group, let index = scope.index(of: field) else {
            return line(of: field, in: scope)
        }
        let head = "\(label(of: field))group \(scope.messages[index].name)\(tail(of: field))"
        let body = body(of: scope.messages[index], in: scope.name)
        return Block(lines: Self.braced(head, body), declared: [index])
    }

    private func line(of field: ProtoField, in scope: Scope) -> Block {
        if field.label == .repeated, field.extendee == nil, let index = scope.index(of: field),
            scope.messages[index].name == field.entryName, isGenerated(scope.messages[index])
        {
            let types = scope.messages[index].fields.map(type(of:)).joined(separator: ", ")
            return Block(
                lines: ["map<\(types)> \(field.name)\(tail(of: field));"], declared: [index])
        }
        return Block(lines: [
            "\(label(of: field))\(type(of: field)) \(field.name)\(tail(of: field));"
        ])
    }

    /// Whether a `map` field would declare just this message.
    private func isGenerated(_ entry: ProtoMessage) -> Bool {
        guard let (key, value) = entry.keyAndValue, key.name == "key", value.name == "value" else {
            return false
        }
        let isPlain = [key, value].allSatisfy {
            $0.options.normal.allSatisfy { edition.hasFeatures && $0.isFeatures }
                && $0.defaultValue == nil
                && ($0.jsonName ?? $0.name) == $0.name
        }
        let more = [
            entry.messages.count, entry.enums.count, entry.extensions.count,
            entry.extensionRanges.count,
            entry.reserved.numbers.count, entry.reserved.names.count,
            entry.options.normal.count - 1,
        ]
        return isPlain && more.allSatisfy { $0 == 0 }
    }

    private static func prefix(_ visibility: ProtoVisibility?) -> String {
        visibility.map { "\($0.keyword) " } ?? ""
    }

    private func label(of field: ProtoField) -> String {
        field.label.map { "\($0.rawValue) " } ?? ""
    }

    private func type(of field: ProtoField) -> String {
        if case .scalar(let scalar) = field.kind { scalar.rawValue } else { name(field.type) }
    }

    private func name(_ type: ProtoName) -> String { isQualified ? ".\(type.full)" : type.written }

    /// The number and the options.
    private func tail(of field: ProtoField) -> String {
        var first: [ProtoOption] = []
        if let value = field.defaultValue {
            first.append(ProtoOption(path: ["default"], value: value))
        }
        if let name = field.jsonName, !isQualified || name.exact != field.camelCaseName.exact {
            first.append(ProtoOption(path: ["json_name"], value: .text(Array(name.utf8))))
        }
        return " = \(field.number)\(bracketed(field.options, after: first))"
    }

    // MARK: Ranges, enums and services

    private func lines(of ranges: [ProtoMessage.ExtensionRange]) -> [String] {
        sorted(ranges, by: \.numbers.lowerBound).map {
            "extensions \(Self.text(of: $0.numbers, max: ProtoField.highestNumber))\(bracketed($0.options));"
        }
    }

    private func lines(of reserved: ProtoReserved, max: Int32) -> [String] {
        let numbers = sorted(reserved.numbers, by: \.lowerBound).map { Self.text(of: $0, max: max) }
        let names = sorted(reserved.names, by: \.exact).map {
            edition.hasFeatures ? $0 : Self.quoted(Array($0.utf8))
        }
        return [numbers, names].filter { !$0.isEmpty }.map {
            "reserved \($0.joined(separator: ", "));"
        }
    }

    private static func text(of range: ClosedRange<Int32>, max: Int32) -> String {
        if range.lowerBound == range.upperBound { return "\(range.lowerBound)" }
        return
            "\(range.lowerBound) to \(range.upperBound == max ? "max" : String(range.upperBound))"
    }

    private func lines(of enumeration: ProtoEnum) -> [String] {
        // The first value is the default, and the first of a number is its name in JSON.
        let values =
            enumeration.values.prefix(1)
            + sorted(Array(enumeration.values.dropFirst()), by: \.number)
        let body = Self.joined([
            lines(of: enumeration.reserved, max: .max), statements(enumeration.options),
            values.map { "\($0.name) = \($0.number)\(bracketed($0.options));" },
        ])
        return Self.braced("\(Self.prefix(enumeration.visibility))enum \(enumeration.name)", body)
    }

    private func lines(of service: ProtoService) -> [String] {
        let methods = service.methods.flatMap { method in
            let input = (method.isInputStream ? "stream " : "") + name(method.input)
            let output = (method.isOutputStream ? "stream " : "") + name(method.output)
            let (head, options) = (
                "rpc \(method.name) (\(input)) returns (\(output))", statements(method.options)
            )
            return options.isEmpty ? [head + ";"] : Self.braced(head, options)
        }
        return Self.braced(
            "service \(service.name)", Self.joined([statements(service.options), methods]))
    }

    // MARK: Options

    private func statements(_ options: ProtoOptions) -> [String] {
        (isQualified ? options.normal : options.written).map { "option \(Self.text(of: $0));" }
    }

    private func bracketed(_ options: ProtoOptions, after first: [ProtoOption] = []) -> String {
        let all = (first + (isQualified ? options.normal : options.written)).map(Self.text(of:))
        return all.isEmpty ? "" : " [\(all.joined(separator: ", "))]"
    }

    private static func text(of option: ProtoOption) -> String {
        "\(option.path.joined(separator: ".")) = \(text(of: option.value))"
    }

    static func text(of value: ProtoValue) -> String {
        switch value {
        case .word(let word): return word
        case .text(let bytes): return quoted(bytes)
        case .list(let elements): return "[\(elements.map(text(of:)).joined(separator: ", "))]"
        case .message(let members):
            let texts = members.map { "\($0.path.joined()): \(text(of: $0.value))" }
            return texts.isEmpty ? "{}" : "{ \(texts.joined(separator: ", ")) }"
        }
    }

    private static func quoted(_ bytes: [UInt8]) -> String {
        let isText = String(validating: bytes, as: UTF8.self) != nil
        return String(
            decoding: [0x22] + escaped(bytes, keepingUnicode: isText) + [0x22], as: UTF8.self)
    }

    /// With the escapes of C.
    static func escaped(_ bytes: [UInt8], keepingUnicode: Bool) -> [UInt8] {
        var result: [UInt8] = []
        for byte in bytes {
            switch byte {
            case 0x09: result += "\\t".utf8
            case 0x0a: result += "\\n".utf8
            case 0x0d: result += "\\r".utf8
            case 0x22, 0x5c: result += [0x5c, byte]
            case 0x27 where !keepingUnicode: result += [0x5c, byte]
            case 0x20..<0x7f: result.append(byte)
            case 0x80... where keepingUnicode: result.append(byte)
            default:
                let digits: [UInt8] = [byte >> 6, byte >> 3 & 7, byte & 7]
                result += [0x5c] + digits.map { $0 + 0x30 }
            }
        }
        return result
    }

    // MARK: Layout

    /// Sorts in the normal form only. Equal elements keep their order.
    private func sorted<Element>(_ elements: [Element], by key: (Element) -> some Comparable)
        -> [Element]
    {
        guard form == .normal || form == .lookup else { return elements }
        let keys = elements.map(key)
        return elements.indices.sorted { keys[$0] < keys[$1] }.map { elements[$0] }
    }

    private static func joined(_ sections: [[String]]) -> [String] {
        Array(sections.filter { !$0.isEmpty }.joined(separator: [""]))
    }

    private static func braced(_ head: String, _ body: [String]) -> [String] {
        if body.isEmpty { return ["\(head) {}"] }
        return ["\(head) {"] + body.map { $0.isEmpty ? "" : "  \($0)" } + ["}"]
    }
}
