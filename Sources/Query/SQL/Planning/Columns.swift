internal import ApusPrimitives

/// Something that a query reads of each record, and the slot of the row that gets it.
struct Field {
    enum Kind: Hashable {
        case member(Name)
        /// By its index in the rows of a declared source.
        case declared(Int)
        case key, value, time, partition, offset
        /// The key and all members, as a struct.
        case all

        /// The name of its column, if it is one column of a topic.
        var name: Name? {
            if case .member(let name) = self { return name }
            return Columns.builtIn.first { $0.value == self }.map { Name($0.key) }
        }
    }

    /// The last stage that reads a field. Later stages get only the fields that they need.
    enum Use: Comparable {
        /// None does. A name was taken for another source's, so no record may have it.
        case absence
        case filter
        /// The key by which its source is held for a join.
        case key
        case row
    }

    let kind: Kind
    let slot: Int
    var use = Use.row
}

/// Gives each column that a query names a slot in its rows.
///
/// A topic declares nothing, so any name may be a column. In a join, a name without a qualifier belongs to the one source
/// that is known to have it. Otherwise it is looked for in the records of each source. The slots of declared sources are their whole rows, one after another.
final class Columns {
    /// A member that the query names, and the slots that would have it.
    struct Mention {
        let name: Name
        let place: TextPlace
        let slots: [Int]
    }

    struct Absence {
        let name: Name
        let source: Int
        let slot: Int
        /// Whether the name was taken for an alias, and not for a column of another source.
        let isAlias: Bool
    }

    fileprivate static let builtIn: KeyValuePairs<String, Field.Kind> = [
        "ROWKEY": .key, "ROWVALUE": .value, "ROWTIME": .time, "ROWPARTITION": .partition,
        "ROWOFFSET": .offset,
    ]
    /// Each record is searched for each of them.
    private static let mostSlots = 2000

    /// By source: its alias, or its topic.
    let names: [String]
    /// `*` stands for the sources at these indexes.
    let shownSources: [Int]
    /// Whether a declared column has a timestamp, which text in JSON can make finer than milliseconds.
    let hasDeclaredTimes: Bool
    private let written: [Select.Source]
    private let functions: [RowFunction?]
    /// The columns of USING, which several sources have.
    var sharedNames: [Name] = []
    /// The stage whose expressions are being compiled.
    var use = Field.Use.row
    /// A name without a qualifier is looked for in so many of the first sources.
    var visibleCount: Int
    private(set) var fields: [[Field]]
    private(set) var mentions: [Mention] = []
    private(set) var absences: [Absence] = []
    private(set) var innerMembers: [InnerMember] = []
    private(set) var slotCount = 0

    init(_ sources: [Select.Source], declared: [DeclaredSource] = []) throws(SQLError) {
        written = sources
        hasDeclaredTimes = declared.contains { $0.columns.contains { $0.type.hasPart(.timestamp) } }
        names = sources.map(\.name)
        shownSources = sources.indices.filter { !sources[$0].isHidden }
        functions = sources.map(\.function)
        visibleCount = sources.count
        fields = sources.map { _ in [] }
        for (index, name) in names.enumerated() where names[..<index].contains(exactly: name) {
            throw SQLError(
                "two sources are called \(name); give one an alias", at: sources[index].place)
        }
        for (index, source) in declared.enumerated() {
            let own = source.rowFields.indices.dropLast(DeclaredSource.placeFields.count).map(
                Field.Kind.declared)
            for kind in own + [.time, .partition, .offset] {
                let slot = try newSlot(at: sources[index].place)
                fields[index].append(Field(kind: kind, slot: slot, use: .filter))
            }
        }
        for case (let index, let function?) in functions.enumerated() where declared.isEmpty {
            for column in function.columns.indices {
                fields[index].append(
                    Field(kind: .declared(column), slot: try newSlot(at: sources[index].place)))
            }
        }
    }

    /// The visible sources that may have any name.
    private var openSources: [Int] { (0..<visibleCount).filter { functions[$0] == nil } }

    /// The columns of visible functions that have this name.
    private func functionColumns(_ name: Name) -> [(source: Int, index: Int)] {
        (0..<visibleCount).compactMap { source in
            functions[source]?.index(of: name).map { (source, $0) }
        }
    }

    func newSlot(at place: TextPlace) throws(SQLError) -> Int {
        guard slotCount < Self.mostSlots else {
            throw SQLError("a query may read at most \(Self.mostSlots) columns", at: place)
        }
        slotCount += 1
        return slotCount - 1
    }

    func slot(of kind: Field.Kind, in source: Int, at place: TextPlace) throws(SQLError) -> Int {
        if functions[source] != nil, let name = kind.name {
            let known = shownSources.compactMap { functions[$0] }.flatMap(\.columns).prefix(12)
            throw SQLError(
                "there is no column \(name.text); there are "
                    + known.map(\.text.text).joined(separator: ", "), at: place)
        }
        if let known = fields[source].firstIndex(where: { $0.kind == kind }) {
            fields[source][known].use = max(fields[source][known].use, use)
            return fields[source][known].slot
        }
        fields[source].append(Field(kind: kind, slot: try newSlot(at: place), use: use))
        return slotCount - 1
    }

    /// The query fails if a record of this topic or subquery has the name.
    func presumeAbsent(_ name: Name, in source: Int, isAlias: Bool = false) throws(SQLError) {
        if functions[source] != nil
            || absences.contains(where: { ($0.name, $0.source) == (name, source) })
        {
            return
        }
        let usual = exchange(&use, with: .absence)
        defer { use = usual }
        absences.append(
            Absence(
                name: name, source: source,
                slot: try slot(of: .member(name), in: source, at: written[source].place),
                isAlias: isAlias))
    }

    func presumeAlias(_ name: Name) throws(SQLError) {
        for source in openSources { try presumeAbsent(name, in: source, isAlias: true) }
    }

    /// False for ROWTIME and the like.
    static func isMember(_ name: Name) -> Bool { kind(of: name) == .member(name) }

    private static func kind(of name: Name) -> Field.Kind {
        builtIn.first { name.resembles($0.key) }?.value ?? .member(name)
    }

    /// What a column reads, and from which source. The source is nil for a member that any of them may have. For
    /// `a.b`, where `a` names no source, it is the column `a`.
    func target(of column: Expression) -> (source: Int?, kind: Field.Kind, inner: Name?)? {
        if case .declared(let source, let index, _) = column.kind {
            return (source, .declared(index), nil)
        }
        guard case .column(let qualifier, let name) = column.kind else { return nil }
        if let source = qualifier?.index(in: names) {
            guard let function = functions[source] else {
                return (source, Self.kind(of: name), nil)
            }
            if let index = function.index(of: name) { return (source, .declared(index), nil) }
            return function.wholeName == nil
                ? (source, Self.kind(of: name), nil) : (source, .declared(0), name)
        }
        let inner = qualifier == nil ? nil : name
        if let (source, index) = functionColumns(qualifier ?? name).first {
            return (source, .declared(index), inner)
        }
        let kind = Self.kind(of: qualifier ?? name)
        let open = openSources
        guard case .member(let member) = kind, open.count > 1 else {
            return (open.first ?? 0, kind, inner)
        }
        let owners = open.filter {
            written[$0].knownNames == nil || written[$0].isKnownToHave(member)
        }
        let isShared = sharedNames.contains { $0.resembles(member.text.text) }
        let isOwned = owners.count == 1 && written[owners[0]].knownNames != nil && !isShared
        return (isOwned ? owners[0] : nil, kind, inner)
    }

    /// The sources that an expression may read.
    func sources(of expression: Expression) -> Set<Int> {
        guard let target = target(of: expression) else {
            return expression.operands.reduce(into: []) { $0.formUnion(sources(of: $1)) }
        }
        return target.source.map { [$0] } ?? Set(openSources)
    }

    /// nil for an expression that is not a column.
    func lookUp(_ column: Expression) throws(SQLError) -> Evaluate? {
        guard let (source, kind, inner) = target(of: column) else { return nil }
        if visibleCount == 0 {
            throw SQLError("a column needs a topic; add FROM", at: column.place)
        }
        if let source, source >= visibleCount {
            throw SQLError("\(names[source]) must come earlier in FROM", at: column.place)
        }
        if let name = column.bareName, case let found = functionColumns(name), found.count > 1 {
            let choices = found.map { "\(names[$0.source]).\(name.text)" }.joined(separator: " or ")
            throw SQLError("several sources have \(name.text); write \(choices)", at: column.place)
        }
        if let name = kind.name {
            for source in source.map({ [$0] }) ?? openSources {
                try written[source].query?.select.requireUnrepeated(name, at: column.place)
            }
        }
        let slots = try (source.map { [$0] } ?? openSources).map {
            source throws(SQLError) in
            try slot(of: kind, in: source, at: column.place)
        }
        var read: Evaluate = { [slot = slots[0]] row in row[slot] }
        if case .member(let name) = kind {
            if !mentions.contains(where: { $0.slots == slots }) {
                mentions.append(Mention(name: name, place: column.place, slots: slots))
            }
            if slots.count > 1 { read = only(name, among: slots) }
            // Only the first records have shown that the other sources lack it.
            if let source, column.bareName != nil || inner != nil {
                for other in openSources where other != source {
                    try presumeAbsent(name, in: other)
                }
            }
        }
        guard let inner else { return read }
        return { [read, member = innerMember(inner, at: column.place)] row throws(Failure) in
            try member.value(in: read(row))
        }
    }

    func innerMember(_ name: Name, at place: TextPlace) -> InnerMember {
        innerMembers.append(InnerMember(name, at: place))
        return innerMembers[innerMembers.count - 1]
    }

    private func only(_ name: Name, among slots: [Int]) -> Evaluate {
        { [names = openSources.map { self.names[$0] }] row throws(Failure) in
            var found = SQLValue.null
            for slot in slots where !row[slot].isNull {
                guard found.isNull || found == row[slot] else {
                    let choices = names.map { "\($0).\(name.text)" }.joined(separator: " or ")
                    throw Failure(
                        "several sources have \(name.text); write \(choices)", endsQuery: true)
                }
                found = row[slot]
            }
            return found
        }
    }

    /// Whether the two are written alike, apart from qualifiers that change nothing and, maybe, the case of names.
    func areSame(_ left: Expression, _ right: Expression, ignoringCase: Bool) -> Bool {
        func same(_ left: Name?, _ right: Name?) -> Bool {
            guard let left, let right else { return left == right }
            return left == right
                || ignoringCase
                    && (left.resembles(right.text.text) || right.resembles(left.text.text))
        }
        if let left = target(of: left), let right = target(of: right) {
            guard left.source == right.source,
                same(left.inner, right.inner)
            else { return false }
            guard case .member(let first) = left.kind, case .member(let second) = right.kind else {
                return left.kind == right.kind
            }
            return same(first, second)
        }
        if case .member(let first) = left.kind, case .member(let second) = right.kind {
            guard same(first, second) else { return false }
        } else if left.kind != right.kind || left.literal?.sample != right.literal?.sample {
            return false
        }
        return left.operands.elementsEqual(right.operands) {
            areSame($0, $1, ignoringCase: ignoringCase)
        }
    }
}
