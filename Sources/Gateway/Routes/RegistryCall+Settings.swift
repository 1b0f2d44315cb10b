internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

// The routes under /config and /mode.

extension RegistryCall {
    func config(_ method: String, _ path: [String]) throws(RegistryError) -> Plan {
        let scope = try scope(path, method)
        switch method {
        case "GET":
            return .read(isFixed: false) { view in
                guard view.state.configs[scope] != nil || inherits(scope) else {
                    throw RegistryError(
                        40408,
                        "Subject '\(scope)' does not have subject-level compatibility configured")
                }
                let all = view.state.config(for: scope, defaultLevel: registry.rules.defaultLevel)
                var own = inherits(scope) ? all : view.state.configs[scope] ?? all
                own["compatibilityLevel"] = all["compatibilityLevel"]
                return JSONValue.object(own).bytes()
            }
        case "PUT":
            return .write {
                var changes = try configChanges()
                _ = try await registry.change(.configure(scope, changes))
                // A request and its answer have another name for the level than everything else.
                changes["compatibility"] = changes["compatibilityLevel"]
                changes["compatibilityLevel"] = nil
                return JSONValue.object(changes).bytes()
            }
        case "DELETE": return .write { try await settings(after: .deleteConfig(scope)) }
        default: throw .wrongMethod
        }
    }

    func mode(_ method: String, _ path: [String]) throws(RegistryError) -> Plan {
        let scope = try scope(path, method)
        switch method {
        case "GET":
            return .read(isFixed: false) { view in
                guard view.state.modes[scope] != nil || inherits(scope) else {
                    throw RegistryError(
                        40409, "Subject '\(scope)' does not have subject-level mode configured")
                }
                return JSONValue.object(["mode": .string(view.state.mode(for: scope))]).bytes()
            }
        case "PUT":
            return .write {
                guard
                    let mode = RegistryMode(rawValue: try body()["mode"]?.text?.uppercased() ?? "")
                else {
                    throw RegistryError(
                        42204,
                        "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE and IMPORT."
                    )
                }
                if mode == .importing { try rights?.requireCluster() }
                return try await settings(after: .setMode(scope, mode, isForced: flag("force")))
            }
        case "DELETE": return .write { try await settings(after: .deleteMode(scope)) }
        default: throw .wrongMethod
        }
    }

    /// The subject or context of the path, if the caller may use `method` on it.
    private func scope(_ path: [String], _ method: String) throws(RegistryError) -> Subject {
        guard path.count <= 1 else { throw .notFound }
        let scope = path.first.map(subject) ?? context
        try rights?.require(method == "GET" ? .read : .configure, scope)
        return scope
    }

    private func inherits(_ scope: Subject) -> Bool {
        scope == .defaultContext || scope == .everywhere || flag("defaultToGlobal")
    }

    private func settings(after change: Change) async throws -> Bytes {
        guard case .settings(let members) = try await registry.change(change) else {
            preconditionFailure("a change of settings was answered like another one")
        }
        return JSONValue.object(members).bytes()
    }

    /// The known members of the body, checked, and by their stored names.
    private func configChanges() throws(RegistryError) -> JSONMembers {
        var changes = JSONMembers()
        for member in try body() {
            let (name, value) = (member.name, member.value)
            func require(_ holds: Bool, _ expected: String) throws(RegistryError) {
                guard holds || value.isNull else {
                    throw RegistryError(
                        422, "\(name) is \(value.compact.abridged), but must be \(expected)")
                }
                changes[name] = value
            }
            switch name {
            // What GET returns can be sent back.
            case "compatibility", "compatibilityLevel":
                let level = CompatibilityLevel(rawValue: value.text?.uppercased() ?? "")
                guard level != nil || value.isNull else { throw Self.invalidLevel }
                changes["compatibilityLevel"] = .optional(level?.rawValue)
            case "compatibilityPolicy":
                let policy = value.text?.uppercased()
                try require(policy == "STRICT" || policy == "LENIENT", "STRICT or LENIENT")
                changes[name] = .optional(policy)
            case "alias", "aliasForDeks", "compatibilityGroup":
                try require(value.text != nil, "a string")
            case "normalize", "validateFields", "validateNewSchemas", "validateRules":
                try require(value.flag != nil, "true or false")
            case "defaultMetadata", "overrideMetadata":
                changes[name] = try Annotations(metadata: value, ruleSet: nil).metadata ?? .null
            case "defaultRuleSet", "overrideRuleSet":
                changes[name] = try Annotations(metadata: nil, ruleSet: value).ruleSet ?? .null
            default: break
            }
        }
        // Most likely the name is misspelled.
        if changes.isEmpty { throw Self.invalidLevel }
        return changes
    }

    private static let invalidLevel = RegistryError(
        42203,
        "Invalid compatibility level. Valid values are none, backward, forward, full, "
            + "backward_transitive, forward_transitive, and full_transitive")
}
