internal import ApusJSONText
internal import ApusPrimitives

/// A request to change the registry.
enum Change: Sendable {
    case register(Submission)
    /// nil for the latest version.
    case deleteVersion(Subject, Int32?, isPermanent: Bool)
    case deleteSubject(Subject, isPermanent: Bool)
    /// Sets the members, by their stored names. A null removes one.
    case configure(Subject, JSONMembers)
    case deleteConfig(Subject)
    case setMode(Subject, RegistryMode, isForced: Bool)
    case deleteMode(Subject)
    /// Stores the highest ids that this instance has seen.
    case reserveIDs
}

/// What a change that succeeds is answered with.
enum ChangeResult: Sendable {
    case registered(StoredVersion)
    /// The numbers of the deleted versions.
    case deleted([Int32])
    /// A scope's settings: the new ones, or those that were deleted.
    case settings(JSONMembers)
}

typealias ChangeOutcome = Result<ChangeResult, RegistryError>

/// The records and answers of one transaction. Each change is decided on a copy of the state that has
/// the records of those before it. A change that is refused adds no record.
struct Draft: Sendable {
    let rules: RegistryRules
    private(set) var state: RegistryState
    private(set) var records: [StoredRecord] = []
    private(set) var outcomes: [ChangeOutcome] = []

    init(_ state: RegistryState, rules: RegistryRules) { (self.state, self.rules) = (state, rules) }

    mutating func decide(_ change: Change) {
        let count = records.count
        do {
            outcomes.append(.success(try result(of: change)))
        } catch {
            precondition(records.count == count, "a refused change left records")
            outcomes.append(.failure(error))
        }
    }

    private mutating func result(of change: Change) throws(RegistryError) -> ChangeResult {
        switch change {
        case .register(let submission): .registered(try register(submission))
        case .deleteVersion(let subject, let number, let isPermanent):
            .deleted(try delete(version: number, of: subject, isPermanent: isPermanent))
        case .deleteSubject(let subject, let isPermanent):
            .deleted(try delete(subject, isPermanent: isPermanent))
        case .configure(let scope, let changes): .settings(try configure(scope, changes))
        case .deleteConfig(let scope): .settings(try deleteConfig(of: scope))
        case .setMode(let scope, let mode, let isForced):
            .settings(try setMode(of: scope, to: mode, isForced: isForced))
        case .deleteMode(let scope): .settings(try deleteMode(of: scope))
        case .reserveIDs: .settings(writeHighestIDs())
        }
    }

    /// Throws unless this instance may write, and the subject's mode allows changes.
    @discardableResult func requireWritable(_ subject: Subject) throws(RegistryError)
        -> RegistryMode
    {
        try requireWritable()
        let mode = RegistryMode(rawValue: state.mode(for: subject))
        guard let mode, mode == .readWrite || mode == .importing else {
            let name = subject == .defaultContext ? "The registry" : "Subject \(subject)"
            throw .notPermitted("\(name) is in read-only mode")
        }
        return mode
    }

    func requireWritable() throws(RegistryError) {
        if rules.isReadOnly { throw .readOnly }
    }

    /// Throws if a broker would refuse the record.
    func requireFitting(_ key: RecordKey, _ value: Bytes) throws(RegistryError) {
        let size = key.bytes.count + value.count
        if size > StoredRecord.sizeLimit {
            throw .tooLarge(
                "its record has \(size) bytes, and the limit is \(StoredRecord.sizeLimit)")
        }
    }

    // MARK: Records

    mutating func write(_ key: RecordKey, _ value: Bytes) {
        append(StoredRecord(key: key.bytes, value: value))
    }

    /// Deletes the key in all its spellings.
    mutating func erase(_ key: RecordKey) {
        for spelling in (state.spellings[key] ?? []) + [key.bytes] {
            append(StoredRecord(key: spelling, value: nil))
        }
    }

    private mutating func append(_ record: StoredRecord) {
        records.append(record)
        _ = state.replay(record, at: nil)
    }
}

extension RegistryError {
    static var readOnly: Self {
        .notPermitted("The registry is in read-only mode, because of read.only=true")
    }
}
