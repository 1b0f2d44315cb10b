/// What one `.proto` file declares. Text and descriptors are both read into it.
///
/// As in a descriptor, a `map` is a repeated field with a nested entry message, and a group is a
/// field with a nested message. All names but paths and JSON names are ASCII.
struct ProtoFile: Sendable {
    struct Import: Sendable {
        enum Kind: String {
            case plain = ""
            case `public` = "public "
            case weak = "weak "
            /// Only for options. Generated code does not depend on such a file.
            case option = "option "
        }

        var path: String
        var kind = Kind.plain
    }

    /// How deep messages, and the values of options, may be nested. `protoc` allows no more.
    static let depthLimit = 32

    var edition = ProtoEdition.proto2
    var features = ProtoFeatures()
    var package = ""
    var imports: [Import] = []
    var options = ProtoOptions()
    var messages: [ProtoMessage] = []
    var enums: [ProtoEnum] = []
    var extensions: [ProtoField] = []
    var services: [ProtoService] = []

    var isProto3: Bool { edition == .proto3 }
}

struct ProtoMessage: Sendable {
    struct Oneof: Sendable {
        var name: String
        var options = ProtoOptions()
    }

    struct ExtensionRange: Sendable {
        var numbers: ClosedRange<Int32>
        var options = ProtoOptions()
    }

    var name: String
    var options = ProtoOptions()
    var isMapEntry = false
    var fields: [ProtoField] = []
    /// Without the hidden ones of proto3's `optional`.
    var oneofs: [Oneof] = []
    /// Records name a message by its index here, so nothing may change the order.
    var messages: [ProtoMessage] = []
    var enums: [ProtoEnum] = []
    var extensions: [ProtoField] = []
    var extensionRanges: [ExtensionRange] = []
    var reserved = ProtoReserved()
    var visibility: ProtoVisibility?

    /// The key and the value, if this is the entry of a map.
    var keyAndValue: (key: ProtoField, value: ProtoField)? {
        guard isMapEntry, fields.count == 2, fields[0].number == 1, fields[1].number == 2,
            case .scalar(let key) = fields[0].kind, key.canBeMapKey, fields[1].kind != .group,
            fields.allSatisfy({ $0.oneof == nil && ($0.label ?? .optional) == .optional })
        else { return nil }
        return (fields[0], fields[1])
    }
}

struct ProtoField: Sendable {
    enum Label: String { case optional, required, repeated }

    enum Kind: Equatable {
        case scalar(ProtobufScalar)
        /// Before linking this also stands for an enum.
        case message
        case enumeration
        case group
    }

    static let highestNumber: Int32 = (1 << 29) - 1

    var name = ""
    var number: Int32 = 0
    /// As the text has it.
    var label: Label?
    var kind = Kind.message
    /// Unless it is a scalar.
    var type = ProtoName("")
    /// An index into the message's `oneofs`.
    var oneof: Int?
    var extendee: ProtoName?
    var options = ProtoOptions()
    /// The option `packed`, which is needed before options can be interpreted.
    var isPacked: Bool?
    var features = ProtoFeatures()
    var jsonName: String?
    /// Linking gives it one spelling.
    var defaultValue: ProtoValue?

    /// The name in JSON if there is no `json_name`.
    var camelCaseName: String { name.camelCased(startingUpper: false) }
    /// The name of the entry message, if this is a map.
    var entryName: String { name.camelCased(startingUpper: true) + "Entry" }
}

struct ProtoEnum: Sendable {
    struct Value: Sendable {
        var name: String
        var number: Int32
        var options = ProtoOptions()
    }

    var name: String
    var options = ProtoOptions()
    var values: [Value] = []
    var reserved = ProtoReserved()
    var features = ProtoFeatures()
    var visibility: ProtoVisibility?
}

struct ProtoService: Sendable {
    struct Method: Sendable {
        var name: String
        var input: ProtoName
        var output: ProtoName
        var isInputStream: Bool
        var isOutputStream: Bool
        var options = ProtoOptions()
    }

    var name: String
    var options = ProtoOptions()
    var methods: [Method] = []
}

struct ProtoReserved: Sendable {
    var numbers: [ClosedRange<Int32>] = []
    var names: [String] = []
}

/// The use of a type's name.
struct ProtoName: Sendable {
    var written: String
    /// With its package and without a leading dot. Linking sets it.
    var full = ""

    init(_ written: String) { self.written = written }
}

/// The options of one declaration. Text gives `written`, a descriptor `encoded`, and linking the rest.
struct ProtoOptions: Sendable {
    var written: [ProtoOption] = []
    /// The options message of a descriptor. It lacks the options that no import declares.
    var encoded: [UInt8] = []
    /// Sorted, with full names, and one spelling for each value.
    var normal: [ProtoOption] = []
}

struct ProtoOption: Sendable {
    /// The parts between dots. That of an extension is in parentheses.
    var path: [String]
    var value: ProtoValue
}

/// The value of an option, or a default.
enum ProtoValue: Sendable {
    /// An identifier or a number, with its sign.
    case word(String)
    case text([UInt8])
    /// Never directly inside another list.
    case list([ProtoValue])
    /// Each path has one part. That of an extension is in square brackets.
    case message([ProtoOption])

    var word: String? { if case .word(let word) = self { word } else { nil } }
}

extension String {
    /// `name` inside this scope, which may be empty.
    func qualifying(_ name: String) -> String { isEmpty ? name : "\(self).\(name)" }

    /// Drops each underscore, and makes the next letter a capital.
    func camelCased(startingUpper: Bool) -> String {
        var bytes: [UInt8] = []
        var isUpper = startingUpper
        for byte in utf8 {
            if byte != UInt8(ascii: "_") {
                bytes.append(isUpper && (0x61...0x7a).contains(byte) ? byte - 0x20 : byte)
            }
            isUpper = byte == UInt8(ascii: "_")
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
