import "./mine";
import { publications, transform } from "./kit/assembly/testing";

const results = transform("a", "rq");
assert(results.length == 1 && results[0].payload == "xy" && publications.length == 2);
assert(publications[0].payload == "a" && !publications[0].retain);
assert(publications[1].subject == "audit.full" && publications[1].qos == 1 && publications[1].retain);
transform("a", "pf");
assert(publications.length == 0);
console.log("ok");
