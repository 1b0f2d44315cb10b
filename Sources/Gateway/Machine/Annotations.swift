internal import ApusJSONText
internal import ApusPrimitives

/// A schema's metadata and rule set. The registry stores and merges them, and clients run the rules.
///
/// Both are kept in one form: without nulls and empty lists, with defaults spelled out, and with sets
/// and maps in Java's order, on which the GUID depends.
struct Annotations: Sendable, Equatable {
    var metadata: JSONValue?
    var ruleSet: JSONValue?

    private static let ruleLists = ["migrationRules", "domainRules", "encodingRules"]
    private static let ruleTexts = ["name", "doc", "kind", "mode", "type"]
    private static let ruleActions = ["expr", "onSuccess", "onFailure"]
    /// The property in which a schema may carry its own version.
    private static let versionProperty = "confluent:version"

    init() {}

    init(metadata: JSONValue?, ruleSet: JSONValue?) throws(RegistryError) {
        if let metadata, !metadata.isNull { self.metadata = try Self.tidy(metadata: metadata) }
        if let ruleSet, !ruleSet.isNull { self.ruleSet = try Self.tidy(ruleSet: ruleSet) }
    }

    func property(_ name: String) -> String? { metadata?["properties"]?[name]?.text }

    var hasVersion: Bool { property(Self.versionProperty) != nil }

    /// Sets or removes the version property. Empty parts become nil.
    func with(version: Int32?) -> Annotations {
        if metadata == nil, ruleSet == nil, version == nil { return self }
        var (result, members) = (self, metadata?.members ?? JSONMembers())
        var properties = members["properties"]?.members ?? JSONMembers()
        properties[Self.versionProperty] = version.map { .string("\($0)") }
        members["properties"] = properties.isEmpty ? nil : Self.sorted(properties)
        result.metadata = members.isEmpty ? nil : .object(members)
        if ruleSet?.members?.isEmpty == true { result.ruleSet = nil }
        return result
    }

    /// These annotations with `other`'s on top. Tags, properties and rules are replaced by name.
    func overridden(by other: Annotations) -> Annotations {
        var result = self
        result.metadata = Self.merge(metadata, other.metadata) { name, old, new in
            if name == "sensitive" {
                return Self.sorted(set: (old.elements ?? []) + (new.elements ?? []))
            }
            return Self.merge(old, new) { $2 }?.members.map(Self.sorted) ?? new
        }
        result.ruleSet = Self.merge(ruleSet, other.ruleSet) { _, old, new in
            guard let old = old.elements, let rules = new.elements else { return new }
            let replaced = Set(rules.map { $0["name"] })
            return .array(old.filter { !replaced.contains($0["name"]) } + rules)
        }
        return result
    }

    /// What Confluent's GUID takes from them, in its order.
    var digestInput: [UInt8] {
        var bytes: [UInt8] = []
        func add(_ value: JSONValue?) {
            bytes += (value?.text ?? "").utf8
            value?.elements?.forEach(add)
            for member in value?.members ?? JSONMembers() {
                bytes += member.name.utf8
                add(member.value)
            }
        }
        for name in ["tags", "properties", "sensitive"] { add(metadata?[name]) }
        for rule in Self.ruleLists.flatMap({ ruleSet?[$0]?.elements ?? [] }) {
            for name in Self.ruleTexts + ["tags", "params"] + Self.ruleActions { add(rule[name]) }
            if rule["disabled"]?.flag == true { bytes.append(1) }
        }
        add(ruleSet?["enableAt"])
        return bytes
    }

    // MARK: The one form

    private static func merge(
        _ old: JSONValue?, _ new: JSONValue?, _ both: (String, JSONValue, JSONValue) -> JSONValue
    ) -> JSONValue? {
        guard var members = old?.members, let added = new?.members else { return new ?? old }
        for member in added {
            members[member.name] =
                members[member.name].map { both(member.name, $0, member.value) } ?? member.value
        }
        return .object(members)
    }

    private static func precedes(_ left: String, _ right: String) -> Bool {
        left.utf16.lexicographicallyPrecedes(right.utf16)
    }

    private static func sorted(_ members: JSONMembers) -> JSONValue {
        .object(JSONMembers(members.map { ($0.name, $0.value) }.sorted { precedes($0.0, $1.0) }))
    }

    private static func sorted(set: [JSONValue]) -> JSONValue {
        .array(set.compactMap(\.text).exactSet.map(\.text).sorted(by: precedes).map { .string($0) })
    }

    private static func present(in value: JSONValue) -> JSONMembers? {
        value.members.map { members in
            let kept = members.filter {
                !$0.value.isNull && $0.value.elements?.isEmpty != true
                    && $0.value.members?.isEmpty != true
            }
            return JSONMembers(kept.map { ($0.name, $0.value) })
        }
    }

    private static func set(_ value: JSONValue) -> JSONValue? {
        guard let all = value.elements, all.allSatisfy({ $0.text != nil }) else { return nil }
        return sorted(set: all)
    }

    /// Numbers and booleans become text, as they do in Confluent's registry.
    private static func text(_ value: JSONValue) -> JSONValue? {
        (value.text ?? value.numberText ?? value.flag?.description).map { .string($0) }
    }

    private static func map(_ value: JSONValue, of tidy: (JSONValue) -> JSONValue?) -> JSONValue? {
        guard let members = value.members else { return nil }
        let tidied = members.compactMap { member in tidy(member.value).map { (member.name, $0) } }
        return tidied.count == members.count ? sorted(JSONMembers(tidied)) : nil
    }

    /// Returns false if the member is there and `tidy` refuses it.
    private static func change(
        _ members: inout JSONMembers, _ name: String, _ tidy: (JSONValue) -> JSONValue?
    ) -> Bool {
        guard let value = members[name] else { return true }
        members[name] = tidy(value)
        return members[name] != nil
    }

    private static func tidy(metadata: JSONValue) throws(RegistryError) -> JSONValue {
        guard var members = present(in: metadata), change(&members, "tags", { map($0, of: set) }),
            change(&members, "properties", { map($0, of: text) }),
            change(&members, "sensitive", set)
        else {
            throw .invalidSchema(
                "metadata is an object with tags (lists of strings by path), properties (strings "
                    + "by name) and sensitive (a list of strings)")
        }
        return .object(members)
    }

    private static func tidy(ruleSet: JSONValue) throws(RegistryError) -> JSONValue {
        func list(_ value: JSONValue) -> JSONValue? {
            let rules = value.elements?.compactMap(tidy(rule:)) ?? []
            return Set(rules.map { $0["name"] }).count == value.elements?.count
                ? .array(rules) : nil
        }
        guard var members = present(in: ruleSet),
            ruleLists.allSatisfy({ change(&members, $0, list) })
        else {
            throw RegistryError(
                42210,
                "Invalid rule set: it has lists of rules with distinct names. A rule's tags are a "
                    + "list of strings, and its params are strings by name")
        }
        return .object(members)
    }

    private static func tidy(rule: JSONValue) -> JSONValue? {
        guard var members = present(in: rule), members["name"] != nil,
            (ruleTexts + ruleActions).allSatisfy({ change(&members, $0, text) }),
            change(&members, "tags", set), change(&members, "params", { map($0, of: text) })
        else { return nil }
        members["kind"] = members["kind"] ?? .string("TRANSFORM")
        members["mode"] = members["mode"] ?? .string("WRITEREAD")
        members["disabled"] = .bool(members["disabled"]?.flag == true)
        return .object(members)
    }
}
