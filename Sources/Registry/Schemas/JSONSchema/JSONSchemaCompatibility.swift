/// Finds why one JSON Schema does not accept all that another does.
///
/// `JSONSchemaRules` breaks each claim into smaller ones, of which all or one must hold. Schemas
/// recurse, so claims do too. A claim counts as true until it is refuted, and a refutation then
/// travels to the claims that rest on it. That takes each claim once, and needs no recursion.
struct JSONSchemaCompatibility {
    private struct State {
        let claim: JSONClaim
        var grounds: JSONGrounds?
        /// If one part is enough: the one that is being tried.
        var current = 0
        var isRefuted = false
        var dependents: [Int] = []
    }

    /// What a claim takes from the budget. It stays in memory, so it costs more than its time.
    private static let stepsPerClaim = 16

    private(set) var rules: JSONSchemaRules
    private var states: [State] = []
    private var indexes: [JSONClaim: Int] = [:]
    private var unexamined: [Int] = []
    private var refuted: [Int] = []

    init(_ rules: JSONSchemaRules) { self.rules = rules }

    mutating func run() throws(SchemaError) -> [CompatibilityProblem] {
        let root = try index(of: try rules.rootClaim())
        guard try isRefuted(root) else { return [] }
        let problems = try explain(root)
        return problems.isEmpty ? [rules.noAlternative.problem(at: "")] : problems
    }

    private mutating func index(of claim: JSONClaim) throws(SchemaError) -> Int {
        try rules.budget.spend(1 + claim.writer.members.count / 4)
        if let known = indexes[claim] { return known }
        try rules.budget.spend(Self.stepsPerClaim)
        indexes[claim] = states.count
        states.append(State(claim: claim))
        return states.count - 1
    }

    // MARK: Deciding

    private mutating func isRefuted(_ index: Int) throws(SchemaError) -> Bool {
        unexamined.append(index)
        while true {
            if let failed = refuted.popLast() {
                for dependent in exchange(&states[failed].dependents, with: []) {
                    try partFailed(of: dependent)
                }
            } else if let next = unexamined.popLast() {
                if states[next].grounds == nil { try examine(next) }
            } else {
                return states[index].isRefuted
            }
        }
    }

    private mutating func examine(_ index: Int) throws(SchemaError) {
        let grounds = try rules.grounds(for: states[index].claim)
        states[index].grounds = grounds
        if !grounds.findings.isEmpty { return refute(index) }
        if grounds.needsOne { return try tryNextPart(of: index) }
        for part in grounds.claims.reversed() where try !rest(index, on: part.claim) {
            return refute(index)
        }
    }

    /// Returns false if `claim` is already refuted.
    private mutating func rest(_ index: Int, on claim: JSONClaim) throws(SchemaError) -> Bool {
        let part = try self.index(of: claim)
        if states[part].isRefuted { return false }
        states[part].dependents.append(index)
        unexamined.append(part)
        return true
    }

    private mutating func tryNextPart(of index: Int) throws(SchemaError) {
        let claims = states[index].grounds?.claims ?? []
        while states[index].current < claims.count {
            if try rest(index, on: claims[states[index].current].claim) { return }
            states[index].current += 1
        }
        refute(index)
    }

    private mutating func partFailed(of index: Int) throws(SchemaError) {
        if states[index].grounds?.needsOne == true {
            try tryNextPart(of: index)
        } else {
            refute(index)
        }
    }

    private mutating func refute(_ index: Int) {
        if states[index].isRefuted { return }
        states[index].isRefuted = true
        refuted.append(index)
    }

    // MARK: Explaining

    private mutating func explain(_ root: Int) throws(SchemaError) -> [CompatibilityProblem] {
        var problems: [CompatibilityProblem] = []
        var pending = [(index: root, path: "")]
        var seen: Set<Int> = []
        func add(_ finding: JSONFinding, at path: String) {
            let problem = finding.problem(at: path)
            if !problems.contains(problem) { problems.append(problem) }
        }
        while let (index, path) = pending.popLast(), problems.count < rules.budget.limits.problems {
            guard seen.insert(index).inserted, let grounds = states[index].grounds else { continue }
            for finding in grounds.findings.prefix(rules.budget.limits.problems) {
                add(finding, at: path)
            }
            var parts = grounds.claims
            if grounds.needsOne {
                parts = try rules.closest(of: parts, for: states[index].claim).map { [$0] } ?? []
                if parts.isEmpty { add(grounds.otherwise ?? rules.noAlternative, at: path) }
            }
            var inner: [(index: Int, path: String)] = []
            for part in parts where problems.count < rules.budget.limits.problems {
                let next = try self.index(of: part.claim)
                guard try isRefuted(next) else { continue }
                let longer = part.step.map { "\(path)/\($0.abridged)" } ?? path
                try rules.budget.spend(longer.utf8.count / 16)
                if let finding = part.finding {
                    add(finding, at: longer)
                } else {
                    inner.append((next, longer))
                }
            }
            pending += inner.reversed()
        }
        return problems
    }
}
