// Whatever follows the first semicolon is advice, which SQL replaces with its own.

extension InputEvidence.Warning {
    var effect: ProgressWarning { self == .repeats ? .repeatsResults : .differsFromInput }

    func message(job: String, topic: String) -> String {
        switch self {
        case .repeats:
            "the state of the job \(job) is older than its position in \(topic), so it goes on from "
                + "the state, and repeats the output that it has written since"
        case .skips:
            "the position of the job \(job) in \(topic) has been moved past its state, so its output "
                + "lacks the records in between; unless that was meant, start again with log.reset(job)"
        case .emptyState:
            "the job \(job) goes on in the middle of \(topic), and its state is empty, so its output lacks "
                + "the earlier records; if the state topic was created again, start again with log.reset(job)"
        case .lostRecords:
            "\(topic) has lost records that the job \(job) has handled, so its state "
                + "and its output still count them; unless that is right, start again with log.reset(job)"
        case .missesDeleted:
            "the job \(job) reads \(topic) from its earliest record, because that topic was created again, "
                + "and its output lacks the records that have been deleted from it since"
        case .mayBeCopy:
            "the job \(job) reads \(topic) from its beginning, because that topic was created again, "
                + "and repeats any of its records that were restored; if some were, start again with log.reset(job)"
        }
    }
}

extension InputEvidence.Refusal {
    /// - Parameter places: the partitions of one topic that are refused for this reason.
    func error(job: String, stage: String, places: [Place], isOfStep: Bool) -> EventLogError {
        switch self {
        case .lostState:
            EventLogError(
                .unknownTopic,
                "the job \(job) has positions, but its state \(StateLogs.topic(of: stage)) has been created again; start again "
                    + "with log.reset(job), or to go on with an empty state, reset the job's name in each input",
                refusal: .lostState
            )
        case _ where isOfStep:
            EventLogError(
                .offsetOutOfRange,
                "the job \(job) has lost re-keyed records in \(places.listed); start again with log.reset(job)",
                refusal: .lostRekeyedRecords
            )
        case .replaced:
            EventLogError(
                .offsetOutOfRange,
                "\(places.first?.topic ?? "") has been created again; start again with log.reset(job)",
                refusal: .staleRows)
        case .deleted: EventLogError(deletedUnreadIn: places, by: stage, of: job)
        case .diverged:
            Self.lostPlace(
                of: job, in: places, .divergedInput,
                "has lost records or was restored from another moment than the job's state")
        case .ambiguous:
            Self.lostPlace(
                of: job, in: places, .ambiguousInput,
                "was restored, and has several records that equal the one that the job has handled last"
            )
        }
    }

    private static func lostPlace(
        of job: String, in places: [Place], _ refusal: EventLogError.Refusal, _ reason: String
    )
        -> EventLogError
    {
        EventLogError(
            .offsetOutOfRange,
            "the job \(job) cannot find its place in \(places.listed), which \(reason); start again "
                + "with log.reset(job), or keep the state and name the first new record of each of those "
                + "partitions with log.reset(job, in:, partitions:, to:)", refusal: refusal)
    }
}
