import ApusEventsState

struct Booking: Codable {
    let seat: Int
    let name: String
}

struct Seats: ReplicatedState {
    var holders: [Int: String] = [:]

    mutating func apply(_ booking: Booking) -> Bool {
        guard holders[booking.seat] == nil else { return false }
        holders[booking.seat] = booking.name
        return true
    }
}

let store = try await LogStore.open("theatre-data")
let log = store.log

let seats = try await log.replicate(Seats(), as: "seats")
let isMine = try await seats.submit(Booking(seat: 7, name: "ann"))
let taken = try await seats.read { $0.holders.count }
print("ann has seat 7: \(isMine); seats taken: \(taken)")

let orderTime: Int64 = 1_700_000_000_000
for attempt in 1...2 {
    let id = CommandID("order-17", createdAt: orderTime)
    let isBooked = try await seats.submit(Booking(seat: 8, name: "bob"), id: id)
    print("attempt \(attempt): bob has seat 8: \(isBooked)")
}

try await seats.withLease("waiting-list") { lease in
    let isBooked = try await seats.submit(Booking(seat: 9, name: "cem"), under: lease)
    print("from the waiting list, cem has seat 9: \(isBooked)")
}

for try await count in seats.changes({ $0.holders.count }) {
    print("\(count) seats are taken")
    break
}
await seats.close()

try await log.recover(Seats(), as: "seats") { found in
    print("a recovery finds \(found.holders.count) seats")
}
try await store.close()
