import ApusEvents

let store = try LogStore.inMemory()
try await tour(store.log)
try await matchRefunds(store.log)
try await remindCustomers(store.log)
try store.close()
