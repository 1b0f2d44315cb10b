internal import ApusPrimitives

/// Fills a declared struct from a writer's record or union.
extension TypeLayout {
    /// Why a written member belongs to a declared one. An earlier reason wins.
    private enum Claim: Comparable {
        case number, name, readersAlias, writersAlias
    }

    /// Appends a value for each field of a struct.
    func adapt(
        _ written: WrittenValue, into row: inout [SQLValue], _ allowance: inout MemberAllowance
    )
        throws
    {
        try allowance.spend(cost)
        if isAvro, let own = written.type, standsForUnion(written, of: own) {
            return try adapt(branch: written, of: own, into: &row, &allowance)
        }
        guard let members = written.members else { throw Misfit(written.outline(), as: type) }
        if let own = written.type, !own.branches.isEmpty, let hints, hints.shape == .record,
            !hints.describes(own)
        {
            throw Misfit(
                "the branch \(SQLValue.string(own.name).shortened) of its union is not the declared record"
            )
        }
        for (position, source) in sources(among: members, of: written.type).enumerated() {
            let child = children[position]
            guard let (index, claim) = source else {
                try allowance.spend(child.hints?.defaultCost ?? 0)
                row.append(child.hints?.defaultValue ?? .null)
                continue
            }
            let member = members[index]
            // A field keeps its number when it moves into a oneof, or out of one.
            let isInOneof = claim == .number ? child.hints?.shape == .oneof : member.oneof != nil
            let value =
                isInOneof && !member.value.isNull ? member.alone(in: written.type) : member.value
            row.append(
                try Misfit.within("->\(fields[position].name)") {
                    try child.adapt(value, &allowance)
                })
        }
    }

    // MARK: Records

    /// For each field, the index of the member that fills it. A member goes to one field at most.
    private func sources(among members: [WrittenMember], of written: WrittenType?) -> [(
        Int, Claim
    )?] {
        // The numbers of another message mean something else.
        let numbers = !isAvro && hints?.describes(written) == true ? hints?.positionsByNumber : nil
        var sources = [(Int, Claim)?](repeating: nil, count: fields.count)
        for (index, member) in members.enumerated() {
            let numbered = member.number.flatMap { numbers?[$0] }.map { ($0, Claim.number) }
            guard
                let (position, claim) = numbered
                    ?? target(of: member.oneof ?? member.name, aliases: member.aliases)
            else { continue }
            if let (_, rival) = sources[position],
                rival < claim || rival == claim && member.number != nil && member.value.isNull
            {
                continue
            }
            sources[position] = (index, claim)
        }
        return sources
    }

    private func position(of name: String) -> Int? {
        var position: Int?
        match(name) { if $1 || position == nil { position = $0 } }
        return position
    }

    private func target(of name: String, aliases: [String]) -> (position: Int, Claim)? {
        if let position = position(of: name) { return (position, .name) }
        if let position = hints?.positionsByAlias[name.exact] { return (position, .readersAlias) }
        // The writer's aliases tell of a rename that came after the declaration.
        for alias in aliases {
            if let position = position(of: alias) ?? hints?.positionsByAlias[alias.exact] {
                return (position, .writersAlias)
            }
        }
        return nil
    }

    // MARK: Avro's unions

    /// Whether the struct's members are the branches of a union. Without hints, the names decide.
    private func standsForUnion(_ written: WrittenValue, of own: WrittenType) -> Bool {
        if let shape = hints?.shape { return shape == .union }
        guard let members = written.members else { return true }
        if !own.branches.isEmpty { return own.branches.contains { position(of: $0) != nil } }
        return position(of: own.name).map { children[$0].type.isNested } == true
            && members.allSatisfy { target(of: $0.name, aliases: $0.aliases) == nil }
    }

    /// A struct need not have each branch of a union. All its members are null for one that it lacks.
    private func adapt(
        branch written: WrittenValue, of own: WrittenType, into row: inout [SQLValue],
        _ allowance: inout MemberAllowance
    ) throws {
        let chosen =
            target(of: own.name, aliases: own.aliases)?.position
            ?? own.promotions.filter { !own.branches.contains($0) }.compactMap(position).min()
        if chosen == nil, own.branches.isEmpty { throw Misfit(written.outline(), as: type) }
        for position in fields.indices {
            row.append(
                try Misfit.within("->\(fields[position].name)") {
                    position == chosen
                        ? try children[position].adapt(written.outsideUnion, &allowance) : .null
                })
        }
    }
}
