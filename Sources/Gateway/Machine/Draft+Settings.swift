internal import ApusJSONText
internal import ApusPrimitives

extension Draft {
    mutating func configure(_ scope: Subject, _ changes: JSONMembers) throws(RegistryError)
        -> JSONMembers
    {
        try scope.validate()
        try requireWritable(scope)
        var config = state.configs[scope] ?? JSONMembers()
        for change in changes { config[change.name] = change.value.isNull ? nil : change.value }
        if config != state.configs[scope] {
            let value = value(config, of: scope)
            try requireFitting(.config(scope), value)
            write(.config(scope), value)
        }
        return config
    }

    mutating func deleteConfig(of scope: Subject) throws(RegistryError) -> JSONMembers {
        try requireWritable(scope)
        guard state.configs[scope] != nil || scope == .defaultContext else {
            throw .subjectNotFound(scope)
        }
        let old = state.config(for: scope, defaultLevel: rules.defaultLevel)
        if state.configs[scope] != nil { erase(.config(scope)) }
        return old
    }

    mutating func setMode(of scope: Subject, to mode: RegistryMode, isForced: Bool)
        throws(RegistryError) -> JSONMembers
    {
        try scope.validate()
        try requireModeChanges()
        if mode == .importing, !isForced, state.mode(for: scope) != mode.rawValue,
            state.subjects.keys.contains(where: { scope.covers($0) && state.latest(of: $0) != nil })
        {
            throw .notPermitted("Cannot import since found existing subjects. force=true allows it")
        }
        let members: JSONMembers = ["mode": .string(mode.rawValue)]
        if state.modes[scope] != mode.rawValue { write(.mode(scope), value(members, of: scope)) }
        return members
    }

    mutating func deleteMode(of scope: Subject) throws(RegistryError) -> JSONMembers {
        try requireModeChanges()
        let stored = state.modes[scope]
        guard stored != nil || scope == .defaultContext else { throw .subjectNotFound(scope) }
        if stored != nil { erase(.mode(scope)) }
        return ["mode": .string(stored ?? state.mode(for: scope))]
    }

    private func requireModeChanges() throws(RegistryError) {
        try requireWritable()
        guard rules.allowsModeChanges else {
            throw .notPermitted("Mode changes are not allowed, because of mode.mutability=false")
        }
    }

    private func value(_ members: JSONMembers, of scope: Subject) -> Bytes {
        let head =
            scope == .defaultContext ? [] : [("subject", JSONValue.string(scope.description))]
        return JSONValue.object(JSONMembers(head + members.map { ($0.name, $0.value) })).bytes()
    }
}
