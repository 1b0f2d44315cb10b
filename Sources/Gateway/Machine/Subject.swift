internal import ApusPrimitives
internal import ApusSchemas

/// The name of a subject, which is `:.context:name` outside the default context.
///
/// With an empty `local` name it stands for its whole context, as the scope of a level or a mode.
struct Subject: Sendable, Hashable, Comparable, CustomStringConvertible {
    private let name: ExactString

    static let defaultContext = Subject("")
    /// Its level and mode count where no context has one.
    static let everywhere = Subject(":.__GLOBAL:")

    /// `:.:name` is `name`, and `:.context` is `:.context:`.
    init(_ text: String) {
        let bytes = text.utf8
        guard bytes.starts(with: ":.".utf8) else {
            name = text.exact
            return
        }
        let context = bytes.dropFirst(2).prefix { $0 != UInt8(ascii: ":") }
        let local = String(decoding: bytes.dropFirst(context.count + 3), as: UTF8.self)
        let prefix = ":.\(String(decoding: context, as: UTF8.self)):"
        // A local name that looks like a context keeps the prefix that sets it apart.
        name = (context.isEmpty && !local.exact.hasPrefix(":.") ? local : prefix + local).exact
    }

    /// A name that has no context of its own lies in that of `parent`.
    init(_ text: String, near parent: Subject) {
        self.init(text.exact.hasPrefix(":.") ? text : parent.context.description + text)
    }

    var description: String { name.text }

    private var prefixLength: Int {
        guard name.hasPrefix(":.") else { return 0 }
        return name.text.utf8.dropFirst().prefix { $0 != UInt8(ascii: ":") }.count + 2
    }

    var context: Subject {
        let length = prefixLength
        if length == 0 { return .defaultContext }
        return Subject(String(decoding: name.text.utf8.prefix(length), as: UTF8.self))
    }

    /// `.` or `.context`.
    var contextName: String {
        let length = prefixLength
        if length == 0 { return "." }
        return String(decoding: name.text.utf8.prefix(length - 1).dropFirst(), as: UTF8.self)
    }

    /// The name within its context.
    var local: String {
        let length = prefixLength
        if length == 0 { return name.text }
        return String(decoding: name.text.utf8.dropFirst(length), as: UTF8.self)
    }

    var isContext: Bool { prefixLength == name.text.utf8.count }

    /// Whether a level or mode of this scope applies to `subject`.
    func covers(_ subject: Subject) -> Bool {
        self == subject || self == subject.context || self == .everywhere
    }

    /// Throws unless records may be written under this name.
    func validate() throws(RegistryError) {
        let problem: String? =
            if name.text.utf8.count > 1024 || prefixLength > 255 {
                "a subject has at most 1024 bytes, and its context at most 255"
            } else if name.text.utf8.contains(where: { $0 < 0x20 || $0 == 0x7f }) {
                "it has a control character"
            } else if name.hasPrefix(":*:") || local.exact.hasPrefix(":.")
                || ["__GLOBAL", "__EMPTY"].contains(local)
            {
                "that name is reserved"
            } else {
                nil
            }
        if let problem { throw invalid(problem) }
    }

    func invalid(_ problem: String) -> RegistryError {
        RegistryError(
            42208, "The specified subject '\(name.text.abridged)' is not valid: \(problem).")
    }

    static func < (left: Self, right: Self) -> Bool { left.name < right.name }
}

/// Each context has ids of its own.
struct SchemaID: Sendable, Hashable, Comparable {
    let context: Subject
    let number: Int32

    init(_ number: Int32, near subject: Subject) {
        (self.number, context) = (number, subject.context)
    }

    static func < (left: Self, right: Self) -> Bool {
        (left.number, left.context) < (right.number, right.context)
    }
}

/// One version of one subject.
struct VersionKey: Sendable, Hashable, Comparable {
    let subject: Subject
    let number: Int32

    init(_ subject: Subject, _ number: Int32) { (self.subject, self.number) = (subject, number) }

    /// The target of a reference that a schema of `parent` has.
    init(_ reference: SchemaReference, near parent: Subject) {
        self.init(Subject(reference.subject, near: parent), reference.version)
    }

    static func < (left: Self, right: Self) -> Bool {
        (left.subject, left.number) < (right.subject, right.number)
    }
}
