INSERT INTO subscribers VALUES ('ada@example.test'), ('bob@example.test');
