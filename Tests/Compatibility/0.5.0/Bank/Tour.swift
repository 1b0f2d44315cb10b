import LogCore

/// Shows the service, and the code of the guide to keys.
func tour() async throws {
    let bank = try await Bank(path: "bank-data")
    try await bank.open("ann", with: 100)
    try await bank.open("bob", with: 0)
    try await bank.open("ann", with: 999)
    try await bank.transfer(30, from: "ann", to: "bob", id: "t-1")
    try await bank.transfer(10, from: "bob", to: "ann", id: "t-2")
    do {
        try await bank.transfer(500, from: "bob", to: "ann", id: "t-3")
    } catch is Overdrawn {
        print("bob cannot pay 500")
    }
    try await bank.sendLetters { print("letter:", $0) }
    try await showHistory(in: bank.accounts)
    try await showNewest(in: bank.outbox.partition(0))
    try await showBalances(in: bank.balances)
    try await showCounter(in: bank.store)
    try await bank.store.close()
}

private func showHistory(in accounts: Topic) async throws {
    let history = try await accounts.history(forKey: "ann")
    for event in history.records {
        print("ann at offset \(event.offset):", event.value ?? "-")
    }
}

private func showNewest(in partition: LogPartition) async throws {
    let last = try await partition.lastRecord()
    let page = try await partition.lastRecords(20)
    let nextPage = try await partition.lastRecords(20, before: page.last?.offset)

    for try await record in partition.reversedRecords() {
        print("newest first:", record.key ?? "-")
    }
    print("the last is \(last?.key ?? "-"), and the pages have \(page.count) and \(nextPage.count)")
}

private func showBalances(in balances: Topic) async throws {
    let table = try await balances.table()
    print("ann has", table["ann"] ?? "nothing")

    let following = Task {
        try await table.follow { changes in
            for (account, balance) in changes { print(account, "now has", balance ?? "nothing") }
        }
    }
    following.cancel()
    try await following.value
}

private func showCounter(in store: LogStore) async throws {
    var settings = TopicSettings()
    settings.indexesKeys = true
    let tickets = try await store.openTopic("tickets", settings: settings)

    try await withThrowingTaskGroup(of: Void.self) { tasks in
        for guest in 1...8 {
            tasks.addTask { _ = try await book("guest \(guest)", for: "concert", in: tickets) }
        }
        try await tasks.waitForAll()
    }
    print(
        "8 guests asked, and", try await tickets.history(forKey: "concert").records.count,
        "have seats")
}

func book(_ guest: RecordBytes, for show: RecordBytes, in tickets: Topic) async throws -> Bool {
    while true {
        let history = try await tickets.history(forKey: show)
        guard history.records.count < 5 else { return false }  // sold out
        do {
            try await tickets.append(guest, ifUnchanged: history.version)
            return true
        } catch LogStoreError.unexpectedEndOffset {
            continue  // somebody else booked this show: decide again
        }
    }
}
