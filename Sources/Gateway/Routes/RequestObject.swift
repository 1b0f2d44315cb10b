internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// An object in a request. Its errors say where it is.
struct RequestObject {
    private let members: JSONMembers
    /// Empty, or such as "records[2].".
    private let prefix: String

    /// A misspelt name is an error, because a missing value would be written as a tombstone.
    init(_ value: JSONValue, at place: String, names: [String]) throws {
        let name = place.isEmpty ? "The request" : place
        guard let members = value.members else {
            throw RegistryError(422, "\(name) is \(value.kind), not an object.")
        }
        if let unknown = members.first(where: { !names.contains(exactly: $0.name) }) {
            throw RegistryError(
                422,
                "\(name) has the unknown member \"\(unknown.name.abridged)\". "
                    + "It may have \(names.joined(separator: ", ")).")
        }
        self.members = members
        prefix = place.isEmpty ? "" : place + "."
    }

    /// Nil also for null.
    subscript(name: String) -> JSONValue? { members[name].flatMap { $0.isNull ? nil : $0 } }

    func path(_ name: String) -> String { prefix + name }

    func invalid(_ name: String, expected: String) -> RegistryError {
        RegistryError(422, "\(path(name)) must be \(expected).")
    }

    func text(_ name: String) throws -> String? {
        guard let value = self[name] else { return nil }
        guard let text = value.text else { throw invalid(name, expected: "a string") }
        return text
    }

    /// Other proxies also take a number in quotes.
    func index(_ name: String) throws -> Int32? {
        guard let value = self[name] else { return nil }
        guard let index = (value.text.map(JSONValue.number) ?? value).index else {
            throw invalid(name, expected: "a number from 0 on")
        }
        return index
    }
}
