// Prints a map, an object and an HTTP request, each with a secret, as Node.js does. A blank line ends each text.
import { inspect } from "node:util";

class Payment {
  constructor(card) {
    this.card = card;
    this.total = "kept";
  }
}

const request = new Request("http://localhost/", { headers: { Authorization: "Bearer SECRET1", Via: "kept" } });
for (const value of [
  { card: "SECRET1 SECRET2", total: "kept" },
  { card: `SECRET1' "SECRET2", a: SECRET3`, total: "kept" },
  new Map([["card", "SECRET1"], ["total", "kept"]]),
  new Payment(Buffer.from("4242", "hex")),
  new Payment(new Map([["SECRET1", "SECRET2"]])),
  new Payment(new Payment({ number: "SECRET1".repeat(6), holder: "SECRET2".repeat(6) })),
  new Payment("SECRET1".repeat(8) + "\n" + "SECRET2".repeat(8)),
  request.headers,
  [...request.headers],
]) {
  console.log(inspect(value) + "\n");
}
console.log(JSON.stringify({ body: JSON.stringify({ card: { number: "SECRET1}" }, total: "kept" }) }) + "\n");
