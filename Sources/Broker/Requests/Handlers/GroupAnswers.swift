internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension Result where Failure == Refusal {
    /// The success, or what stands for the refusal in its place.
    func orElse(_ make: (Refusal) -> Success) -> Success {
        switch self {
        case .success(let value): value
        case .failure(let refusal): make(refusal)
        }
    }
}

extension GroupCoordinator {
    /// Takes a step in the group's shard, and answers with what it answers.
    ///
    /// - Precondition: the step answers with a `Response`.
    func answer<Response: CodedAnswer>(
        _ call: Call<Response>, in group: String, _ step: @escaping Driver.Step
    ) {
        submit(group, for: call, step) { (result: Result<Response, Refusal>) in
            call.answer(result.orElse { .refusal($0.code) })
        }
    }

    /// Describes each of the groups once, or refuses them all.
    ///
    /// - Precondition: the step answers with a `Response.Group`.
    func describe<Response: GroupDescriptions>(
        _ ids: [String], for call: Call<Response>, withOperations: Bool,
        unless refusal: Refusal? = nil,
        _ step: @escaping @Sendable (inout GroupShard, String, ShardCall) -> [GroupEffect]
    ) {
        let asked = ids.distinct
        if let refusal {
            let refused = asked.map {
                Response.Group.refusal(refusal.code, group: $0, message: refusal.message)
            }
            return call.answer(.with { $0.groups = refused })
        }
        let call = call.holdingConnection()
        submitEach(asked, for: call) {
            step(&$0, asked[$1], $2)
        } answer: { (described: [Response.Group]) in
            var response = Response.with { $0.groups = described }
            for index in described.indices where withOperations {
                response.groups[index].authorizedOperations = AuthorizedOperations.group
            }
            call.answer(response)
        }
    }

    /// Takes a step for each of several groups, each in its shard; the step is told which of them
    /// it is for. `answer` gets all answers at once, in the order of the groups.
    ///
    /// - Precondition: the step answers with an `Answer`.
    func submitEach<Answer: GroupsAnswer, Response>(
        _ groups: [String], for call: Call<Response>,
        _ step: @escaping @Sendable (inout GroupShard, Int, ShardCall) -> [GroupEffect],
        answer: @escaping @Sendable ([Answer]) -> Void
    ) {
        let gathered = Gathered<Answer>(groups.count, then: answer)
        for (index, group) in groups.enumerated() {
            submit(group, for: call) {
                step(&$0, index, $1)
            } answer: { (result: Result<Answer, Refusal>) in
                gathered.put(result.orElse { .refusal($0.code, group: group) }, at: index)
            }
        }
    }
}
