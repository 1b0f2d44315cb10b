package import ApusJSONText
internal import ApusPrimitives

/// A connector's settings, in the order in which they were given. They may hold passwords, so they do not print.
package struct ConnectSettings: Sendable, Equatable, CustomStringConvertible, CustomReflectable {
    private static let mostSettings = 1000
    private static let mostBytes = 256 << 10

    private var members = JSONMembers()

    package init(_ pairs: [(String, String)] = []) {
        for (name, value) in pairs { self[name] = value }
    }

    /// Reads an object. Numbers and booleans become text, as in Kafka Connect, and null is left out.
    package init(json: JSONValue) throws(ConnectError) {
        guard let given = json.members else {
            throw ConnectError(.settings, "the configuration is \(json.kind), not an object")
        }
        guard given.count <= Self.mostSettings, json.bytes().count <= Self.mostBytes else {
            throw ConnectError(
                .settings,
                "a configuration may have \(Self.mostSettings) settings and \(Self.mostBytes >> 10) KiB"
            )
        }
        for member in given where !member.value.isNull {
            let value = member.value
            guard let text = value.text ?? value.numberText ?? value.flag.map({ "\($0)" }) else {
                throw ConnectError(
                    .settings,
                    "\(member.name.prefix(200)): the value is \(value.kind); write it as a string")
            }
            self[member.name] = text
        }
    }

    package subscript(name: String) -> String? {
        get { members[name]?.text }
        set { members[name] = newValue.map(JSONValue.string) }
    }

    package var pairs: [(name: String, value: String)] {
        members.map { ($0.name, $0.value.text ?? "") }
    }

    package var json: JSONValue { .object(members) }

    package var description: String { members.count.counted("setting") }
    package var customMirror: Mirror { Mirror(self, children: [:]) }
}
