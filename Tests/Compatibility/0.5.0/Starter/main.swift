import ApusEvents

let payments = EventTopic<String, Int64>("payments", key: .utf8, value: .integer)
let balances = EventTopic<String, Int64>("balances", key: .utf8, value: .integer)

func keepBalances(in log: EventLog) async throws {
    try await log.ensure(payments, partitions: 4, keeping: .forever)
    try await log.ensure(balances, keeping: .newestPerKey)
    try await log.append(340, key: "ann", to: payments)

    var job = StreamJob("bookkeeping")
    let totals: JobState<String, Int64> = job.state("totals", key: .utf8, value: .integer)
    job.on(payments) { customer, cents, context in
        let total = try (context.get(customer, from: totals) ?? 0) + cents
        try context.set(total, for: customer, in: totals)
        try context.append(total, key: customer, to: balances)
    }
    try await log.run(job, until: .end)  // exactly once, also after a crash
    print(try await log.table(balances).all)
}

let store = try LogStore.open("shop-data")
try await keepBalances(in: store.log)  // or node.log, or kafka.log
