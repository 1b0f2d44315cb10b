internal import ApusPrimitives

package struct JSONMember: Sendable {
    package let name: String
    package var value: JSONValue

    package init(name: String, value: JSONValue) {
        self.name = name
        self.value = value
    }
}

/// The members of a JSON object, in the order in which they were added.
///
/// Invariants: no two names have the same bytes; `places` has every name or, for a short list, none.
package struct JSONMembers: Sendable {
    /// Up to so many members are searched one by one.
    private static let shortCount = 16

    private var list: [JSONMember] = []
    private var places: [ExactString: Int] = [:]

    package init() {}

    /// A repeated name keeps its first place and its last value.
    package init(_ members: [(String, JSONValue)]) {
        list.reserveCapacity(members.count)
        for (name, value) in members { update(name, value) }
    }

    package var names: [String] { list.map(\.name) }

    /// Setting replaces a member in its place, or appends it. Nil removes it.
    package subscript(name: String) -> JSONValue? {
        get { place(of: name).map { list[$0].value } }
        set {
            if let newValue {
                update(name, newValue)
            } else if let place = place(of: name) {
                list.remove(at: place)
                rebuildPlaces()
            }
        }
    }

    /// Returns whether the name is new.
    @discardableResult mutating func update(_ name: String, _ value: JSONValue) -> Bool {
        if let place = place(of: name) {
            list[place].value = value
            return false
        }
        list.append(JSONMember(name: name, value: value))
        if list.count == Self.shortCount + 1 {
            rebuildPlaces()
        } else if list.count > Self.shortCount {
            places[name.exact] = list.count - 1
        }
        return true
    }

    private func place(of name: String) -> Int? {
        let name = name.exact
        if list.count > Self.shortCount { return places[name] }
        return list.firstIndex { $0.name.exact == name }
    }

    private mutating func rebuildPlaces() {
        places = [:]
        guard list.count > Self.shortCount else { return }
        for (place, member) in list.enumerated() { places[member.name.exact] = place }
    }
}

extension JSONMembers: RandomAccessCollection {
    package var startIndex: Int { 0 }
    package var endIndex: Int { list.count }
    package subscript(position: Int) -> JSONMember { list[position] }
}

extension JSONMembers: Hashable {
    package static func == (left: JSONMembers, right: JSONMembers) -> Bool {
        left.count == right.count && left.list.allSatisfy { right[$0.name] == $0.value }
    }

    package func hash(into hasher: inout Hasher) {
        // A sum does not depend on the order.
        var sum = 0
        for member in list {
            var own = Hasher()
            own.combine(member.name.exact)
            own.combine(member.value)
            sum &+= own.finalize()
        }
        hasher.combine(sum)
    }
}

extension JSONMembers: ExpressibleByDictionaryLiteral {
    package init(dictionaryLiteral members: (String, JSONValue)...) { self.init(members) }
}
